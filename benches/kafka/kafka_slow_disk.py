"""The runs of `benches/kafka/run` in which each of proglog's syncs takes 2 ms longer, as on a network disk."""

import select
import shlex
import signal
import socket
import statistics
import subprocess
import tempfile
import time
from functools import cache
from pathlib import Path
from struct import pack, unpack_from

from kafka_brokers import Brokers, Proglog
from kafka_runs import Figures, Records, check_count, prepare, seconds_of
from kafka_wire import TIMEOUT_SECONDS, Connection, batch_of_one, partition_0, request
from servers import READY_PAUSE_SECONDS, WITH_KAFKA, wait_until

SOURCE = Path(__file__).resolve().with_name("slow_sync.c")
PRODUCE = 0
# The records a second of the steady load.
STEADY_RATE = 3000


@cache
def with_slow_syncs(binary: str) -> str:
    """A program in the current directory that runs the binary with slow syncs, under the same process id."""
    folder = Path(tempfile.mkdtemp(dir=".")).resolve()
    library = folder / "slow_sync.so"
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", SOURCE, "-o", library], check=True)
    if b"fdatasync" not in subprocess.check_output(["nm", "--dynamic", "--undefined-only", binary]):
        raise SystemExit(f"the syncs of {binary} can't be slowed down: use a build that links libc dynamically")
    program = folder / "proglog"
    program.write_text(f'#!/bin/sh\nLD_PRELOAD={shlex.quote(str(library))} exec {shlex.quote(binary)} "$@"\n')
    program.chmod(0o755)
    return str(program)


def leader_of(brokers: Brokers, topic: str) -> str:
    metadata = brokers.metadata()
    (leader,) = (each["partitions"][0]["leader"] for each in metadata["topics"] if each["topic"] == topic)
    (address,) = (broker["name"] for broker in metadata["brokers"] if broker["id"] == leader)
    return address


def steady_latency(_: object, brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """The median milliseconds until a record is acknowledged. Each has its own request, and none waits for another."""
    topic = brokers.create_topic(n_partitions)
    one = request(PRODUCE, 3, pack(">hhi", -1, -1, 60_000) + partition_0(topic, batch_of_one()))
    kafka = Connection(leader_of(brokers, topic))
    kafka.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    kafka.socket.sendall(one)
    response_bytes = 8 + len(kafka.receive())
    prepare(brokers)

    cpu = brokers.cpu_seconds()
    began = time.monotonic()
    n_sent = 0
    received = bytearray()
    latencies: list[float] = []
    while len(latencies) < records.n_records:
        wait = began + n_sent / STEADY_RATE - time.monotonic() if n_sent < records.n_records else TIMEOUT_SECONDS
        if wait <= 0:
            kafka.socket.sendall(one)
            n_sent += 1
        elif select.select([kafka.socket], [], [], wait)[0]:
            chunk = kafka.socket.recv(1 << 16)
            assert chunk, f"{brokers.address} has closed the connection"
            received += chunk
            for number in range(len(latencies), len(received) // response_bytes):
                assert unpack_from(">h", received, number * response_bytes + 8 + len(partition_0(topic))) == (0,)
                latencies.append(time.monotonic() - began - number / STEADY_RATE)
        else:
            assert n_sent < records.n_records, f"{brokers.address} doesn't respond"
    return {
        "latency": 1000 * statistics.median(latencies),
        "produce_cpu": (brokers.cpu_seconds() - cpu) / records.n_records * 1e6,
    }


def stop_and_start(_: object, brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """The seconds that a single node with busy partitions takes to start after a kill, and then to stop."""
    assert isinstance(brokers, Proglog)
    servers = brokers.servers
    topic = brokers.create_topic(n_partitions)

    def start() -> None:
        servers.serve("a", servers.binary, "--quiet", "--node-name=a", "--peer-addr={peer}", WITH_KAFKA)
        wait_until("the node is ready", lambda: servers.is_ready("a"), READY_PAUSE_SECONDS)

    # After a stop, the node's checkpoint has the topic, as it does on a node that has run for a while.
    servers.stop("a")
    start()
    brokers.produce(topic, records.file(), *records.flags())
    servers.stop("a", signal.SIGKILL)
    starting = seconds_of(start)
    brokers.produce(topic, records.file(), *records.flags())
    check_count(brokers.n_records(topic, n_partitions), 2 * records.n_records, topic)
    return {"start": starting, "stop": seconds_of(lambda: servers.stop("a"))}
