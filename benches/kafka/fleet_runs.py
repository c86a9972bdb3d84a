"""One run of the load of `benches/kafka/fleet`, and one of each reader of the topic that it has written."""

import json
import mmap
import os
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from kafka_brokers import Brokers, Proglog, serve
from kafka_runs import Figures, check_count, prepare, seconds_of
from kafka_slow_disk import with_slow_syncs
from scale import scaled
from servers import scratch
from warm_memory import warm_memory

SOURCE = Path(__file__).resolve().with_name("fleet.c")
# fleet.c has the same number, and puts this word into a few values.
N_PARTITIONS = 48
NEEDLE = "needle"
# At the greatest rate, so many records are on their way to the consumers.
WINDOW = scaled(50_000)
# A run at the greatest rate fills about this much page cache, and one at a fixed rate much less.
WARM_MIB, STEADY_WARM_MIB = scaled(2048), scaled(256)


class Disk:
    """The control file of `slow_sync.c`, which has the delay of a server's syncs, and counts them."""

    def __init__(self, path: Path) -> None:
        with path.open("r+b") as file:
            self.numbers = memoryview(mmap.mmap(file.fileno(), 16)).cast("q")

    def n_syncs(self) -> int:
        return self.numbers[1]

    @contextmanager
    def delayed(self, delay_us: int) -> Iterator[None]:
        self.numbers[0] = delay_us
        try:
            yield
        finally:
            self.numbers[0] = 0


@cache
def own_disk() -> Disk:
    """The disk of the servers that are started from now on."""
    path = Path("slow-sync-control").resolve()
    path.write_bytes(bytes(16))
    os.environ["SLOW_SYNC_CONTROL"] = str(path)
    return Disk(path)


@cache
def generator() -> Path:
    program = Path("fleet").resolve()
    subprocess.run(["cc", "-O2", SOURCE, "-o", program], check=True)
    return program


def compiler_threads(brokers: Brokers) -> list[Path]:
    threads = []
    for thread in (each for pid in brokers.pids for each in Path(f"/proc/{pid}/task").iterdir()):
        with suppress(FileNotFoundError, ProcessLookupError):
            if (thread / "comm").read_text().startswith(("C1 Compiler", "C2 Compiler")):
                threads.append(thread)
    return threads


def cpu_seconds(threads: list[Path]) -> dict[Path, float]:
    """The CPU time of those that are still alive."""
    seconds = {}
    for thread in threads:
        with suppress(FileNotFoundError, ProcessLookupError):
            seconds[thread] = int((thread / "schedstat").read_text().split()[0]) / 1e9
    return seconds


@dataclass(frozen=True)
class Load:
    # The records a second, or 0 for the greatest rate.
    rate: int
    lead_in_seconds: float
    seconds: float
    value_bytes: int
    # The records in each batch, or 0 for as many as Java's producer would collect.
    batch_records: int = 0
    max_records: int = 1 << 60

    def command(self, brokers: Brokers, topic: str) -> list[str]:
        host, port = brokers.address.split(":")
        words = [generator(), socket.gethostbyname(host), port, topic, self.rate, WINDOW, self.lead_in_seconds]
        return list(map(str, [*words, self.seconds, self.max_records, self.value_bytes, self.batch_records]))

    def run(self, brokers: Brokers, topic: str, disk: Disk | None = None) -> Figures:
        """The figures of fleet.c, the server's share of a core without a JVM's compilers, and its syncs a second."""
        compilers = compiler_threads(brokers)
        marks = []
        with subprocess.Popen(self.command(brokers, topic), stdout=subprocess.PIPE, text=True) as process:
            for line in process.stdout:
                if line in ("begin\n", "end\n"):
                    n_syncs = disk.n_syncs() if disk else 0
                    marks.append((time.monotonic(), brokers.cpu_seconds(), cpu_seconds(compilers), n_syncs))
        assert process.returncode == 0, f"the load on {brokers.address} has failed"
        figures = json.loads(line)
        check_count(brokers.n_records(topic, N_PARTITIONS), figures["n_records"], topic)
        (began, cpu_before, compiled_before, n_syncs_before), (ended, cpu, compiled, n_syncs) = marks
        cpu -= cpu_before + sum(compiled[thread] - compiled_before[thread] for thread in compiled)
        figures["cpu"] = 100 * cpu / (ended - began)
        if figures["rate"]:
            figures["record_cpu"] = 1e6 * cpu / (ended - began) / figures["rate"]
        if disk:
            figures["syncs"] = (n_syncs - n_syncs_before) / (ended - began)
        return figures


def run_on(brokers: Brokers, disk: Disk | None, settings: dict[str, str], load: Load, delay_us: int) -> Figures:
    """Runs the load on a new topic with these settings."""
    topic = brokers.create_topic(N_PARTITIONS, settings)
    prepare(brokers)
    warm_memory(STEADY_WARM_MIB if load.rate else WARM_MIB)
    if not disk:
        return load.run(brokers, topic)
    with disk.delayed(delay_us):
        return load.run(brokers, topic, disk)


def run_on_proglog(binary: str, n_nodes: int, load: Load, delay_us: int) -> Figures:
    disk = own_disk()
    with serve(with_slow_syncs(binary), n_nodes) as server:
        return run_on(server, disk, {}, load, delay_us)


def pipe(source: list[str], sink: list[str]) -> bytes:
    with subprocess.Popen(source, stdout=subprocess.PIPE) as first:
        output = subprocess.check_output(sink, stdin=first.stdout)
    assert first.returncode == 0, f"{source} has failed"
    return output


def n_lines(command: list[str]) -> int:
    return int(pipe(command, ["wc", "-l"]))


@dataclass(frozen=True)
class Topic:
    """The only topic of a standalone server."""

    server: Proglog
    name: str
    n_records: int

    def command(self, *words: str) -> list[str]:
        return [self.server.servers.binary, "-q", *words]

    def directory(self) -> str:
        return f"--dir={self.server.servers.folder / 'a'}"

    def address(self) -> str:
        return f"--server={self.server.grpc_address()}"

    def read(self, *flags: str) -> list[str]:
        return self.command("read", f"--topic={self.name}", *flags)

    def copy_to(self, server: Proglog) -> "Topic":
        """A topic with the same records, which are stored one by one."""
        copy = Topic(server, server.create_topic(N_PARTITIONS), self.n_records)
        append = copy.command("append", f"--topic={copy.name}", "--format=json", copy.address())
        pipe(self.read(self.directory(), "--format=json"), append)
        check_count(server.n_records(copy.name, N_PARTITIONS), self.n_records, copy.name)
        return copy

    def count_matches(self) -> int:
        """Counts them without proglog's search."""
        return int(pipe(self.read(self.directory()), ["awk", f"/{NEEDLE}/ {{ n++ }} END {{ print n + 0 }}"]))

    def line_rate(self, command: list[str], n_expected: int) -> float:
        return self.n_records / seconds_of(lambda: check_count(n_lines(command), n_expected, str(command))) / 1000

    def backup_rate(self, source: str) -> float:
        warm_memory(STEADY_WARM_MIB)
        with scratch() as folder:
            seconds = seconds_of(lambda: subprocess.check_output(self.command("backup", str(folder / "copy"), source)))
            check_count(n_lines(self.read(f"--dir={folder / 'copy'}")), self.n_records, "the backup")
        os.sync()
        return self.n_records / seconds / 1000

    def run_readers(self, n_matches: int) -> Figures:
        """The rate at which each reader gets through the topic, in k/s."""
        url = f"http://{self.server.servers.address('a', 'http')}/v1/topics/{self.name}/records?offset=start"
        return {
            "read": self.line_rate(self.read(self.directory()), self.n_records),
            "grep": self.line_rate(self.read(self.directory(), f"--grep={NEEDLE}"), n_matches),
            "http": self.line_rate(["curl", "-sf", "--noproxy", "*", url], self.n_records),
            "grpc": self.line_rate(self.read(self.address()), self.n_records),
            "backup": self.backup_rate(self.directory()),
            "grpc_backup": self.backup_rate(self.address()),
            "disk": self.server.disk_bytes(self.name) / self.n_records,
        }
