"""Running brokers, of Apache Kafka or of proglog: their topics, kcat as their client, and what they cost on Linux."""

import json
import os
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from struct import pack, unpack_from

from kafka_wire import TIMEOUT_SECONDS, Connection, array, string
from servers import WITH_KAFKA, Servers, new_servers, wait_until

CREATE_TOPICS, DELETE_TOPICS = 19, 20
TOPIC_PREFIX = "proglog-bench-"
# A broker is idle if it uses less than this share of a core.
IDLE_LOAD = 0.05
# proglog's packer and the JVM's compilers, whose work doesn't depend on whether a topic has consumers.
BACKGROUND_THREADS = ("proglog-pass", "C1 Compiler", "C2 Compiler")
# proglog's packer leaves a log alone if less than this is outside of its packs.
MIN_PACKED_BYTES = 1 << 20
# The packer always takes a segment of this size.
MAX_ACTIVE_BYTES = 64 << 20
# The packer looks for work once a second.
PACKER_PAUSE_SECONDS = 1.2
ZEROS = bytes(1 << 16)


@dataclass(frozen=True)
class Login:
    """A listener with TLS, and a user who may log in there."""

    address: str
    ca: Path
    user: str
    password: str


@dataclass
class Brokers:
    address: str
    pids: list[int]
    folders: list[Path]
    topics: list[str] = field(default_factory=list)
    # How the measured clients connect, if not at `address`.
    login: Login | None = None

    def kcat(self, *flags: str) -> list[str]:
        return ["kcat", "-q", "-b", self.address, *flags]

    def client(self, *flags: str) -> list[str]:
        """Like `kcat`, for a producer or a consumer that is measured."""
        if not self.login:
            return self.kcat(*flags)
        # Kafka 4 rejects the SCRAM of older versions of librdkafka, which are the ones to measure.
        tls = ["-Xsecurity.protocol=sasl_ssl", f"-Xssl.ca.location={self.login.ca}", "-Xsasl.mechanism=PLAIN"]
        user = [f"-Xsasl.username={self.login.user}", f"-Xsasl.password={self.login.password}"]
        return ["kcat", "-q", "-b", self.login.address, *tls, *user, *flags]

    def metadata(self) -> dict:
        return json.loads(subprocess.check_output(self.kcat("-L", "-J")))

    def ask_controller(self, api: int, version: int, topic: bytes, tail: bytes = b"") -> int:
        """Sends a request about one topic, and returns the error code."""
        metadata = self.metadata()
        (address,) = (broker["name"] for broker in metadata["brokers"] if broker["id"] == metadata["controllerid"])
        response = Connection(address).call(api, version, array([topic]) + pack(">i", 1000 * TIMEOUT_SECONDS) + tail)
        (name_length,) = unpack_from(">h", response, 8)
        return unpack_from(">h", response, 10 + name_length)[0]

    def name_topic(self) -> str:
        """A name for a new topic, which `delete_topics` will delete."""
        self.topics.append(f"{TOPIC_PREFIX}{uuid.uuid4().hex[:12]}")
        return self.topics[-1]

    def create_topic(self, n_partitions: int, settings: dict[str, str] | None = None, n_replicas: int = 0) -> str:
        """Creates a topic, and waits until its partitions respond. By default, every broker has a copy."""
        topic = self.name_topic()
        n_replicas = n_replicas or len(self.metadata()["brokers"])
        configs = [string(name) + string(value) for name, value in (settings or {}).items()]
        definition = string(topic) + pack(">ih", n_partitions, n_replicas) + array([]) + array(configs)
        error = self.ask_controller(CREATE_TOPICS, 4, definition, b"\0")
        assert not error, f"{self.address} responds to CreateTopics with the error code {error}"
        wait_until(f"{topic} is ready", lambda: self.n_records(topic, n_partitions) == 0 or time.sleep(0.2))
        return topic

    def delete_topics(self) -> None:
        for topic in self.topics:
            if error := self.ask_controller(DELETE_TOPICS, 3, string(topic)):
                print(f"{self.address} didn't delete the topic {topic}: error code {error}", file=sys.stderr)

    def n_records(self, topic: str, n_partitions: int) -> int | None:
        """The sum of the end offsets, or None if a partition doesn't respond."""
        command = self.kcat("-Q", *(f"-t{topic}:{partition}:-1" for partition in range(n_partitions)))
        lines = subprocess.run(command, capture_output=True).stdout.splitlines()
        ends = [int(line.split()[-1]) for line in lines]
        return sum(ends) if len(ends) == n_partitions and min(ends) >= 0 else None

    def produce(self, topic: str, lines: Path, *flags: str) -> None:
        settings = "-Xenable.idempotence=true", "-Xlinger.ms=10"
        subprocess.run(self.client("-P", "-t", topic, *settings, *flags, "-l", str(lines)), check=True)

    def consumer(self, topic: str, n_records: int, *flags: str) -> list[str]:
        """A command that reads from the start, and prints one byte for each record."""
        # With a full queue, librdkafka would pause for a second.
        queue = ["-Xqueued.min.messages=10000000", "-Xqueued.max.messages.kbytes=2000000"]
        return self.client("-C", "-t", topic, "-o0", f"-c{n_records}", "-f.", *queue, *flags)

    def consume(self, topic: str, n_records: int, *flags: str) -> None:
        n_consumed = len(subprocess.check_output(self.consumer(topic, n_records, "-e", *flags)))
        assert n_consumed == n_records, f"the consumer got {n_consumed} of {n_records} records from {self.address}"

    def cpu_seconds(self) -> float:
        # This is the clock that clock_getcpuclockid(3) returns. /proc/PID/stat counts only in steps of 10 ms.
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)

    def cpu_seconds_of_threads(self) -> dict[Path, float]:
        """The CPU time of each thread that is alive, except for `BACKGROUND_THREADS`."""
        seconds = {}
        for thread in (each for pid in self.pids for each in Path(f"/proc/{pid}/task").iterdir()):
            with suppress(FileNotFoundError, ProcessLookupError):
                if not (thread / "comm").read_text().startswith(BACKGROUND_THREADS):
                    seconds[thread] = int((thread / "schedstat").read_text().split()[0]) / 1e9
        return seconds

    def wait_until_idle(self, seconds: float) -> None:
        """Waits until the brokers have been idle for this long."""

        def is_idle() -> bool:
            before = self.cpu_seconds()
            time.sleep(seconds)
            return self.cpu_seconds() - before < IDLE_LOAD * len(self.pids) * seconds

        wait_until(f"{self.address} is idle", is_idle)

    def wait_for_packer(self) -> None:
        """Waits until the brokers have no work left for compressed records."""
        self.wait_until_idle(PACKER_PAUSE_SECONDS)

    def resident_bytes(self) -> int:
        n_pages = sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in self.pids)
        return n_pages * os.sysconf("SC_PAGE_SIZE")

    def folders_of(self, topic: str) -> list[Path]:
        return [partition for folder in self.folders for partition in folder.glob(f"{topic}-*")]

    def disk_bytes(self, topic: str) -> int:
        folders = self.folders_of(topic)
        assert folders, f"the topic {topic} isn't in {', '.join(map(str, self.folders))}: are these Kafka's log.dirs?"
        return sum(content_bytes(Path(at, name)) for top in folders for at, _, names in os.walk(top) for name in names)


def broker(text: str) -> tuple[int, Path]:
    pid, _, folder = text.partition(":")
    if not (pid.isdigit() and Path("/proc", pid).exists() and folder and Path(folder).is_dir()):
        sys.exit(f"{text} isn't PID:DIR, a running broker's process id and the directory of its log.dirs")
    return int(pid), Path(folder).resolve()


def kafka_at(address: str, *brokers: str) -> Brokers:
    pids, folders = zip(*map(broker, brokers), strict=True)
    kafka = Brokers(address, list(pids), list(folders))
    if (n_brokers := len(kafka.metadata()["brokers"])) != len(brokers):
        sys.exit(f"the number of brokers at {address} is {n_brokers}, not {len(brokers)}")
    return kafka


class Proglog(Brokers):
    def __init__(self, servers: Servers) -> None:
        super().__init__(servers.address("a", "kafka"), servers.pids(), [servers.folder])
        self.servers = servers

    def grpc_address(self) -> str:
        return self.servers.address("a", "grpc")

    def http_get(self, path: str) -> tuple[int, bytes]:
        return self.servers.call("a", "GET", path)

    def metric(self, name: str) -> float:
        """The value of a metric without labels, on the first server."""
        return float(self.http_get(f"/metrics?name[]={name}")[1].split()[-1])

    def wait_for_packer(self) -> None:
        def is_packed() -> bool:
            logs = (log for folder in self.folders for log in folder.glob("*/logs/*/"))
            return not any(map(waits_for_packer, logs))

        wait_until("the packer has finished", lambda: is_packed() or time.sleep(0.2))
        super().wait_for_packer()

    def scrubbed_bytes(self) -> float:
        return self.metric("proglog_scrub_read_bytes_total")

    def folders_of(self, topic: str) -> list[Path]:
        """Each server has only one topic, so all its files count, also the WAL."""
        return self.folders


def content_bytes(path: Path) -> int:
    """The length of a file without the zeros at its end, which is how both programs preallocate."""
    with suppress(FileNotFoundError), path.open("rb") as file:
        # Kafka's indexes end with long holes, which take no blocks and need not be read.
        status = path.stat()
        for start in reversed(range(0, min(status.st_size, 512 * status.st_blocks), len(ZEROS))):
            block = os.pread(file.fileno(), len(ZEROS), start)
            if not ZEROS.startswith(block):
                return start + len(block.rstrip(b"\0"))
    return 0


def waits_for_packer(log: Path) -> bool:
    """Whether a log has so much outside of its packs that the packer will compress it."""
    packed = unpacked = 0
    for store in log.glob("*.store"):
        with suppress(FileNotFoundError), store.open("rb") as file:
            # The head of a pack has field 13.
            if file.read(9)[8:] == b"\x6a":
                packed += content_bytes(store)
            else:
                unpacked += content_bytes(store)
    # The packer leaves a rest of up to an eighth of the packs, but counts bytes slightly differently. With a seventh,
    # the benchmark may miss a small last pass, but never waits for one that doesn't come.
    return unpacked >= min(max(MIN_PACKED_BYTES, packed / 7), MAX_ACTIVE_BYTES)


def loopback_bytes() -> int:
    return int(Path("/sys/class/net/lo/statistics/rx_bytes").read_text())


@contextmanager
def serve(binary: str, n_nodes: int, *flags: str) -> Iterator[Proglog]:
    """Yields a new cluster, or a standalone server if `n_nodes` is 0."""
    with new_servers(binary, n_nodes, WITH_KAFKA, *flags) as servers:
        yield Proglog(servers)
