"""The servers of `benches/copies/bucket`, their bucket, and their clients."""

import json
import re
import signal
import socket
import subprocess
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from struct import pack

from kafka_brokers import Proglog
from kafka_requests import FETCH, Kafka, of_topic
from kafka_runs import Records, check_count
from s3_proxy import Proxy
from seaweed import BUCKET, Seaweed, environment
from servers import WITH_KAFKA, Servers, running, scratch, status_of, wait_until

TOPIC = "t"
RECORD_BYTES = 1024
N_CLIENTS = 64
# With this interval, only a server's start and a flush run a cycle.
ON_REQUEST = "--bucket-interval=1d"
# A consumer's defaults in librdkafka: the longest wait of a fetch, and the pause after an error.
FETCH_WAIT_MS, ERROR_PAUSE_SECONDS = 500, 0.5
APPEND_SCRIPT = f'wrk.method = "POST"\nwrk.body = string.rep("x", {RECORD_BYTES})\n'


@contextmanager
def bucket(s3: Seaweed) -> Iterator[Proxy]:
    """Yields a new proxy. Programs that are started meanwhile reach SeaweedFS through it."""
    # A SeaweedFS that has just started holds this upload back, instead of one that is measured.
    assert s3.request("PUT", "/warm", b"x")[0] == 200
    with Proxy(s3) as proxy, proxy.listen(), environment(proxy.variables()):
        yield proxy


def new_url() -> str:
    return f"s3://{BUCKET}/{uuid.uuid4().hex}"


class Server(Proglog):
    """A standalone server that can be restarted. Its topic is `TOPIC`."""

    def __init__(self, servers: Servers, url: str | None) -> None:
        super().__init__(servers)
        self.binary = servers.binary
        self.url = url
        self.data = servers.folder / "a"
        self.http_address = servers.address("a", "http")

    def start(self, *flags: str) -> None:
        """Kills the server if it runs, so its caches are empty afterwards. Waits for the first cycle."""
        if self.servers.processes:
            self.servers.stop("a", signal.SIGKILL)
        bucket_flags = [f"--bucket={self.url}"] if self.url else []
        self.servers.start_all(WITH_KAFKA, *flags, *bucket_flags)
        self.pids = self.servers.pids()
        if self.url:
            wait_until("the first cycle is committed", self.has_committed)
        if ON_REQUEST in flags:
            self.wait_until_idle(0.2)

    def get(self, path: str) -> dict:
        status, body = self.http_get(path)
        assert status == 200, f"GET {path}: {status} {body}"
        return json.loads(body)

    def has_committed(self) -> bool:
        status, body = self.http_get("/v1/bucket")
        return status == 200 and json.loads(body)["cut_time"] is not None

    def check_backup(self) -> None:
        problems = self.get("/v1/bucket")["problems"]
        assert not problems, problems

    def flush(self) -> None:
        command = [self.binary, "-q", "bucket", "flush", f"--server={self.grpc_address()}"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        self.check_backup()

    def create(self, n_partitions: int) -> Kafka:
        kafka = Kafka(self.address)
        kafka.create(n_partitions, TOPIC)
        return kafka

    def fill(self, n_partitions: int, n_records: int) -> None:
        """Creates the topic, with records that don't compress. Their keys spread them evenly."""
        kafka, records = self.create(n_partitions), Records(n_records, RECORD_BYTES, has_keys=True)
        self.produce(TOPIC, records.file(), *records.flags())
        check_count(sum(kafka.ends(n_partitions)), n_records, "the topic")

    def evict(self) -> None:
        """Leaves no record of the topic on the disk."""
        self.start(ON_REQUEST, "--local-age=1ms")
        self.flush()
        n_left = sum(path.stat().st_size > RECORD_BYTES for path in self.data.glob(f"logs/{TOPIC}*/*.store"))
        assert not n_left, f"{n_left} segments weren't evicted"

    def peak_bytes(self) -> int:
        return 1024 * int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{self.pids[0]}/status").read_text())[0])

    def wrk(self, seconds: int, path: str, *flags: str) -> tuple[int, float]:
        """Returns the number of responses, and their rate."""
        command = ["wrk", "-t1", f"-c{N_CLIENTS}", f"-d{seconds}", *flags, f"http://{self.http_address}{path}"]
        report = subprocess.check_output(command, text=True)
        assert "Non-2xx" not in report and not re.search(r"(connect|read|write) [1-9]", report), report
        return int(re.findall(r"(\d+) requests in", report)[0]), float(re.findall(r"Requests/sec:\s+(\S+)", report)[0])

    def appends(self, seconds: int) -> tuple[int, float]:
        """Clients append single records to the default log."""
        Path("append.lua").write_text(APPEND_SCRIPT)
        return self.wrk(seconds, "/v1/records", "-sappend.lua")

    def reads(self, seconds: int) -> tuple[int, float]:
        """Clients read the first record of the default log."""
        return self.wrk(seconds, "/v1/records/0")


@contextmanager
def stopped_server(binary: str, url: str | None) -> Iterator[Server]:
    """Yields a server without a directory, which isn't started yet."""
    with scratch() as folder, running(Servers(binary, folder)) as servers:
        yield Server(servers, url)


@contextmanager
def new_server(binary: str, url: str | None, *flags: str) -> Iterator[Server]:
    with stopped_server(binary, url) as server:
        server.start(*flags)
        yield server


def http_reader(server: Server, partition: int) -> tuple[socket.socket, Callable[[], None]]:
    connection = server.servers.connect()
    connection.connect()

    def read() -> None:
        status = status_of(connection, "GET", f"/v1/logs/{TOPIC}{f'~{partition}' if partition else ''}/records/0")
        assert status == 503, f"a cold read has the status {status}"

    return connection.sock, read


def kafka_reader(server: Server, partition: int) -> tuple[socket.socket, Callable[[], None]]:
    kafka = Kafka(server.address)
    body = pack(">iiiib", -1, FETCH_WAIT_MS, 1, 1 << 20, 0) + of_topic([pack(">iqi", partition, 0, 1 << 20)])

    def read() -> None:
        assert len(kafka.call(FETCH, 4, body)) < RECORD_BYTES, "a cold fetch has a record"

    return kafka.socket, read


@contextmanager
def waiting_readers(server: Server, n_readers: int) -> Iterator[None]:
    """Each reader asks for a partition's first record again and again, and must not get it. Half of them use HTTP."""
    is_over = threading.Event()
    failures: list[Exception] = []

    def repeat(read: Callable[[], None]) -> None:
        try:
            while not is_over.is_set():
                began = time.monotonic()
                read()
                is_over.wait(ERROR_PAUSE_SECONDS - (time.monotonic() - began))
        except Exception as failure:
            # Closing the sockets makes the last reads fail.
            failures.extend([] if is_over.is_set() else [failure])

    with ExitStack() as stack:
        for partition in range(n_readers):
            connection, read = (http_reader, kafka_reader)[partition % 2](server, partition)
            stack.enter_context(connection)
            thread = threading.Thread(target=repeat, args=[read])
            thread.start()
            stack.callback(thread.join)
            stack.callback(connection.shutdown, socket.SHUT_RDWR)
        stack.callback(is_over.set)
        # Nothing shows when all readers wait. This is far longer than their first requests take.
        time.sleep(ERROR_PAUSE_SECONDS)
        yield
    assert not failures, failures[0]
