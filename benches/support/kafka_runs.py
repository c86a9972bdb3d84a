"""The records of `benches/kafka/run`, and one run of each of its measurements."""

import json
import os
import random
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from kafka_brokers import PACKER_PAUSE_SECONDS, Brokers, loopback_bytes, wait_until
from rounds import by_turns

# A file repeats this many different records, which are far more than the window of any codec holds.
N_DIFFERENT = 100_000
N_LIVE_CONSUMERS = 4
# kcat writes its output in blocks of up to this size, so so many records may be consumed but not yet printed.
OUTPUT_BUFFER_BYTES = 8192
# One read of a topic takes about half a second, which is too short to measure.
N_READS = 5
# Java's tools for producing and consuming, in the installation of Kafka.
JAVA_TOOLS = "bin/kafka-producer-perf-test.sh", "bin/kafka-consumer-perf-test.sh"

Figures = dict[str, float]


def noise(n_bytes: int, chance: random.Random) -> bytes:
    """A value that doesn't compress."""
    return chance.randbytes(n_bytes).replace(b"\n", b" ")


def event(n_bytes: int, chance: random.Random) -> bytes:
    """An event of a web shop as JSON, which zstd compresses to about a sixth."""
    fields = {
        "time": f"2026-03-14T09:26:{chance.uniform(10, 59):.3f}Z",
        "event": chance.choice(["page_view", "add_to_cart", "checkout", "search"]),
        "user_id": chance.randrange(10**6),
        "session": f"{chance.getrandbits(80):020x}",
        "request": f"{chance.getrandbits(96):024x}",
        "path": f"/products/{chance.randrange(5000)}",
        "country": chance.choice(["DE", "US", "FR", "GB", "IN", "BR"]),
        "status": chance.choice([200, 200, 200, 304, 404]),
        "duration_ms": chance.randrange(900),
        "agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/131.0.0.0 Safari/537.36"
        " Edg/131.0.0.0",
    }
    # The last field is cut to the length that remains.
    return json.dumps(fields, separators=(",", ":")).encode()[: n_bytes - 2] + b'"}'


@dataclass(frozen=True)
class Records:
    n_records: int
    n_bytes: int
    is_compressed: bool = False
    has_keys: bool = False
    codec: str = "zstd"

    def flags(self) -> list[str]:
        """The flags of the kcat that produces them."""
        return [f"-z{self.codec}"] * self.is_compressed + ["-K:"] * self.has_keys

    def file(self) -> Path:
        """Their file in the current directory, with a line for each. The first call writes it."""
        path = Path("-".join(map(str, vars(self).values())))
        if not path.exists():
            value = partial(event if self.is_compressed else noise, self.n_bytes, random.Random(1))
            keys = (b"%d:" % key if self.has_keys else b"" for key in range(min(self.n_records, N_DIFFERENT)))
            lines = [key + value() + b"\n" for key in keys]
            with path.open("wb") as file:
                for start in range(0, self.n_records, N_DIFFERENT):
                    file.write(b"".join(lines[: self.n_records - start]))
        return path


def seconds_of(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def check_count(n_found: int | None, n_expected: int, where: str) -> None:
    assert n_found == n_expected, f"{where} has {n_found} records instead of {n_expected}"


def prepare(brokers: Brokers) -> None:
    """Lets earlier work end. Above all, what Kafka has left in the page cache must not slow proglog's syncs."""
    os.sync()
    brokers.wait_until_idle(0.2)


def read_repeatedly(brokers: Brokers, topic: str, n_records: int) -> None:
    for _ in range(N_READS):
        brokers.consume(topic, n_records)


def produce_and_consume(
    brokers: Brokers, topic: str, n_partitions: int, records: Records, n_producers: int = 1
) -> Figures:
    """Rates are in k/s, and CPU times (µs) and bytes are for each record. `ended` is the time of the last record."""
    share = replace(records, n_records=records.n_records // n_producers)
    lines, n_records = share.file(), share.n_records * n_producers

    def produce() -> None:
        with ThreadPoolExecutor(n_producers) as pool:
            list(pool.map(lambda _: brokers.produce(topic, lines, *records.flags()), range(n_producers)))

    prepare(brokers)
    cpu, wire = [brokers.cpu_seconds()], [loopback_bytes()]
    producing = seconds_of(produce)
    ended = time.monotonic()
    brokers.wait_until_idle(PACKER_PAUSE_SECONDS if records.is_compressed else 0.2)
    cpu.append(brokers.cpu_seconds())
    wire.append(loopback_bytes())
    if records.is_compressed:
        brokers.wait_for_packer()
    cpu.append(brokers.cpu_seconds())
    wire.append(loopback_bytes())
    consuming = seconds_of(lambda: read_repeatedly(brokers, topic, n_records))
    n_consumed = N_READS * n_records
    cpu.append(brokers.cpu_seconds())
    wire.append(loopback_bytes())
    check_count(brokers.n_records(topic, n_partitions), n_records, topic)
    return {
        "produced": n_records / producing / 1000,
        "produce_cpu": (cpu[1] - cpu[0]) / n_records * 1e6,
        "wire": (wire[1] - wire[0]) / n_records,
        "pack_cpu": (cpu[2] - cpu[1]) / n_records * 1e6,
        "consumed": n_consumed / consuming / 1000,
        "consume_cpu": (cpu[3] - cpu[2]) / n_consumed * 1e6,
        "fetched": (wire[3] - wire[2]) / n_consumed,
        "memory": brokers.resident_bytes() / 2**20,
        "ended": ended,
    }


def run_java_tools(installation: Path, brokers: Brokers, topic: str, n_partitions: int, records: Records) -> Figures:
    """Like `produce_and_consume`, with Java's tools in their default settings. The rates are those that they print."""
    producer, consumer = (installation / tool for tool in JAVA_TOOLS)
    n_records = records.n_records

    def last_line(tool: Path, *flags: str) -> list[str]:
        flags += "--bootstrap-server", brokers.address, "--topic", topic, "--num-records", str(n_records)
        return subprocess.check_output([tool, *flags], text=True).splitlines()[-1].split(", ")

    prepare(brokers)
    cpu = [brokers.cpu_seconds()]
    # The line begins like "500000 records sent, 43210.9 records/sec (42.20 MB/sec)".
    produced = last_line(producer, "--record-size", str(records.n_bytes), "--throughput", "-1")[1].split()[0]
    brokers.wait_until_idle(0.2)
    check_count(brokers.n_records(topic, n_partitions), n_records, topic)
    cpu.append(brokers.cpu_seconds())
    # The columns 4 and 9 are the number of records, and their rate without the time that the group took to form.
    reads = [last_line(consumer, "--group", f"{topic}-{number}") for number in range(N_READS)]
    cpu.append(brokers.cpu_seconds())
    for columns in reads:
        check_count(int(columns[4]), n_records, "Java's consumer")
    return {
        "produced": float(produced) / 1000,
        "produce_cpu": (cpu[1] - cpu[0]) / n_records * 1e6,
        "consumed": statistics.median(float(columns[9]) for columns in reads) / 1000,
        "consume_cpu": (cpu[2] - cpu[1]) / (N_READS * n_records) * 1e6,
        "memory": brokers.resident_bytes() / 2**20,
    }


def consume_together(brokers: Brokers, n_partitions: int, records: Records, n_consumers: int) -> Figures:
    """Consumers read equal shares of the partitions at the same time.

    Each share is a topic, because kcat reads either one partition or all, and a group would add its time to form.
    """
    share = replace(records, n_records=records.n_records // n_consumers)
    topics = [brokers.create_topic(n_partitions // n_consumers) for _ in range(n_consumers)]
    for topic in topics:
        brokers.produce(topic, share.file(), *share.flags())
        check_count(brokers.n_records(topic, n_partitions // n_consumers), share.n_records, topic)
    brokers.wait_for_packer()
    prepare(brokers)
    cpu = brokers.cpu_seconds()
    with ThreadPoolExecutor(n_consumers) as pool:
        seconds = seconds_of(lambda: list(pool.map(lambda it: read_repeatedly(brokers, it, share.n_records), topics)))
    n_records = N_READS * share.n_records * n_consumers
    return {
        "consumed": n_records / seconds / 1000,
        "consume_cpu": (brokers.cpu_seconds() - cpu) / n_records * 1e6,
        "memory": brokers.resident_bytes() / 2**20,
    }


class LiveConsumers:
    """Consumers that wait at the end of a topic."""

    def __init__(self, stack: ExitStack, command: list[str]) -> None:
        self.outputs = [stack.enter_context(tempfile.TemporaryFile()) for _ in range(N_LIVE_CONSUMERS)]
        self.processes = [stack.enter_context(subprocess.Popen(command, stdout=output)) for output in self.outputs]
        for process in self.processes:
            stack.callback(process.kill)
        self.n_expected = 0

    def counts(self) -> list[int]:
        return [os.fstat(output.fileno()).st_size for output in self.outputs]

    def wait_for(self, n_more: int) -> None:
        self.n_expected += n_more
        wait_until("the consumers have caught up", lambda: min(self.counts()) >= self.n_expected - OUTPUT_BUFFER_BYTES)

    def finish(self) -> None:
        wait_until("the consumers have all records", lambda: all(each.poll() == 0 for each in self.processes))
        for count in self.counts():
            check_count(count, self.n_expected, "a consumer")


def consume_live(brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """What a consumer that keeps up costs: slices of the records go by turns to topics with and without consumers."""
    part = Records(min(N_DIFFERENT, records.n_records // 2), records.n_bytes, records.is_compressed)
    n_rounds = records.n_records // (2 * part.n_records)
    lines, topics = part.file(), [brokers.create_topic(n_partitions) for _ in range(2)]
    with ExitStack() as stack:
        consumers = LiveConsumers(stack, brokers.consumer(topics[0], n_rounds * part.n_records))
        prepare(brokers)

        def run(topic: str, n_consumed: int) -> Figures:
            cpu, wire = brokers.cpu_seconds_of_threads(), loopback_bytes()
            brokers.produce(topic, lines, *part.flags())
            consumers.wait_for(n_consumed)
            seconds = sum(now - cpu.get(thread, 0) for thread, now in brokers.cpu_seconds_of_threads().items())
            return {"consume_cpu": seconds * 1e6, "fetched": loopback_bytes() - wire}

        rounds = by_turns(n_rounds, [partial(run, topics[0], part.n_records), partial(run, topics[1], 0)])
        consumers.finish()
    for topic in topics:
        check_count(brokers.n_records(topic, n_partitions), consumers.n_expected, topic)
    n_delivered = N_LIVE_CONSUMERS * part.n_records
    return {key: statistics.median(one[key] - two[key] for one, two in rounds) / n_delivered for key in rounds[0][0]}


def consume(kafka: Brokers, topic: str, n_records: int) -> Figures:
    prepare(kafka)
    return {"copied": n_records / seconds_of(lambda: kafka.consume(topic, n_records)) / 1000}


def write_and_sync(path: Path, n_bytes: int) -> None:
    block = os.urandom(1 << 20)
    with path.open("wb", buffering=0) as file:
        for _ in range(0, n_bytes, len(block)):
            file.write(block)
        os.fsync(file.fileno())


def back_up(binary: str, kafka: Brokers, topic: str, n_records: int) -> Figures:
    """A first backup of one topic."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        copy, peak = Path(folder, "copy"), Path(folder, "peak")
        command = ["time", "-o", peak, "-f", "%M", binary, "-q", "backup", copy, "--kafka", kafka.address]
        prepare(kafka)
        seconds = seconds_of(lambda: subprocess.run([*command, "--log", topic], check=True, stdout=subprocess.DEVNULL))
        described = subprocess.check_output([binary, "-d", copy, "--output=json", "topics", "describe", topic])
        check_count(json.loads(described)["records"], n_records, "the backup")
        n_bytes = sum(path.stat().st_size for path in copy.rglob("*.store"))
        floor_seconds = seconds_of(lambda: write_and_sync(Path(folder, "floor"), n_bytes))
        return {
            "copied": n_records / seconds / 1000,
            "floor": n_records / floor_seconds / 1000,
            "peak_memory": int(peak.read_text()) / 1024,
        }
