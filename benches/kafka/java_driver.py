"""The runs of `benches/kafka/run` whose clients are Java's, in a JVM that stays warm. `Driver.java` is its program."""

import statistics
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from kafka_brokers import Brokers
from kafka_runs import Figures, Records, check_count, prepare

SOURCE = Path(__file__).resolve().with_name("Driver.java")
DEFAULT_BATCH_BYTES = 16 << 10
# The `batch.size` that the manual recommends.
LARGE_BATCH_BYTES = 256 << 10
# The records a second of an open load.
RATE = 2000
FEW_PARTITIONS = 100
N_READS = 3


@dataclass
class Driver:
    process: subprocess.Popen[str]
    batch_bytes: int

    def seconds(self, command: str, brokers: Brokers, topic: str, *arguments: object) -> float:
        address = brokers.address
        if login := brokers.login:
            address = login.address
            print("login", address, login.user, login.password, login.ca, file=self.process.stdin)
        print(command, address, topic, *arguments, file=self.process.stdin, flush=True)
        response = self.process.stdout.readline()
        assert response, f"Java's clients have failed in `{command}` at {brokers.address}"
        return float(response)

    def produce(self, brokers: Brokers, topic: str, records: Records) -> float:
        return self.seconds("produce", brokers, topic, records.n_records, records.n_bytes, self.batch_bytes)

    def send(self, brokers: Brokers, topic: str, records: Records, batch_bytes: int = DEFAULT_BATCH_BYTES) -> float:
        """Produces the records of their file, with their codec."""
        return self.seconds("send", brokers, topic, records.codec, batch_bytes, records.file().resolve())


@contextmanager
def start_driver(installation: Path, batch_bytes: int) -> Iterator[Driver]:
    command = ["java", "-Xms512m", "-Xmx512m", "-Dlog4j2.level=OFF", "-cp", installation / "libs" / "*", SOURCE]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield Driver(process, batch_bytes)
        finally:
            process.kill()


def produce_and_consume_warm(driver: Driver, brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """Rates are in k/s, and CPU times in µs for each record."""
    topic = brokers.create_topic(n_partitions)
    n_records = records.n_records
    if records.is_compressed:
        records.file()
    prepare(brokers)
    cpu = [brokers.cpu_seconds()]
    if records.is_compressed:
        producing = driver.send(brokers, topic, records, driver.batch_bytes)
    else:
        producing = driver.produce(brokers, topic, records)
    brokers.wait_until_idle(0.2)
    cpu.append(brokers.cpu_seconds())
    consuming = statistics.median(driver.seconds("consume", brokers, topic, n_records) for _ in range(N_READS))
    cpu.append(brokers.cpu_seconds())
    check_count(brokers.n_records(topic, n_partitions), n_records, topic)
    return {
        "produced": n_records / producing / 1000,
        "produce_cpu": (cpu[1] - cpu[0]) / n_records * 1e6,
        "consumed": n_records / consuming / 1000,
        "consume_cpu": (cpu[2] - cpu[1]) / (N_READS * n_records) * 1e6,
        "memory": brokers.resident_bytes() / 2**20,
    }


def consume_history(driver: Driver, brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """Reads compressed records once the packer has finished with them. The units are as above."""
    topic = brokers.create_topic(n_partitions)
    n_records = records.n_records
    driver.send(brokers, topic, records)
    check_count(brokers.n_records(topic, n_partitions), n_records, topic)
    brokers.wait_for_packer()
    prepare(brokers)
    cpu = brokers.cpu_seconds()
    consuming = statistics.median(driver.seconds("consume", brokers, topic, n_records) for _ in range(N_READS))
    return {
        "consumed": n_records / consuming / 1000,
        "consume_cpu": (brokers.cpu_seconds() - cpu) / (N_READS * n_records) * 1e6,
        "disk": brokers.disk_bytes(topic) / n_records,
    }


def latency(driver: Driver, brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """The median milliseconds from the producer to a consumer, if the records' keys keep all partitions busy."""
    topic = brokers.create_topic(n_partitions)
    prepare(brokers)
    return {"latency": 1000 * driver.seconds("latency", brokers, topic, records.n_records, RATE)}


def latency_growth(driver: Driver, brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """Like `latency`, and also divides that by the latency with few partitions."""
    few, many = (latency(driver, brokers, count, records)["latency"] for count in (FEW_PARTITIONS, n_partitions))
    return {"latency": many, "latency_growth": many / few}


def stall(driver: Driver, brokers: Brokers, n_partitions: int, _: Records) -> Figures:
    """The longest wait of a topic's producer, in milliseconds, while another topic is created."""
    topic = brokers.create_topic(1)
    prepare(brokers)
    return {"stall": 1000 * driver.seconds("stall", brokers, topic, brokers.name_topic(), n_partitions, RATE)}
