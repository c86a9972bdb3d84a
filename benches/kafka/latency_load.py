"""The open load of `./latency`: a producer that keeps its schedule whatever the server does, and a consumer.

A burst of records is due every 2 ms, and each latency counts from that time. So a stall counts for all records that
were due during it, and not only for the one that was in flight.
"""

import gc
import multiprocessing
import random
import sys
import threading
import time
from array import array
from dataclasses import dataclass
from multiprocessing.connection import Connection

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from kafka_runs import event, noise

TICK_SECONDS = 0.002
TIMEOUT_SECONDS = 60
# Each value begins with its number.
N_DIGITS = 8
# The first record of each partition, which opens the connections and fetches the producer's id.
PRIMER = b"primer"
CLIENT = {"socket.nagle.disable": True, "log_level": 0}


@dataclass(frozen=True)
class Work:
    title: str
    n_bytes: int
    n_partitions: int
    is_compressed: bool
    # The topic's `retention.bytes`, or -1 for no limit.
    retention_bytes: int

    def values(self) -> list[bytes]:
        """The ends of the values. They repeat only after far more bytes than a batch has."""
        chance = random.Random(1)
        value = event if self.is_compressed else noise
        return [value(self.n_bytes - N_DIGITS, chance) for _ in range(20011)]


@dataclass(frozen=True)
class Load:
    address: str
    topic: str
    work: Work
    n_ticks: int
    n_per_tick: int

    @property
    def n_records(self) -> int:
        return self.n_ticks * self.n_per_tick


@dataclass
class Times:
    """In seconds from when they were due: each record's acknowledgement and arrival, and the sending of each burst."""

    acknowledged: list[float]
    consumed: list[float]
    sent: list[float]


def consume(load: Load, pipe: Connection) -> None:
    """Sends a message once it has the primers, and in the end the time at which each record arrived."""
    gc.disable()
    arrived = array("d", bytes(8 * load.n_records))
    n_left = load.n_records
    n_primers_left = load.work.n_partitions
    settings = {"group.id": "unused", "enable.auto.commit": False, "fetch.error.backoff.ms": 20}
    consumer = Consumer({"bootstrap.servers": load.address, **settings, **CLIENT})
    consumer.assign([TopicPartition(load.topic, partition, 0) for partition in range(load.work.n_partitions)])
    while n_left and (first := consumer.poll(TIMEOUT_SECONDS)) is not None:
        messages = [first, *consumer.consume(10000, 0)]
        now = time.monotonic()
        for value in (message.value() for message in messages if not message.error()):
            if value == PRIMER:
                n_primers_left -= 1
                if not n_primers_left:
                    pipe.send("ready")
            elif not arrived[number := int(value[:N_DIGITS])]:
                arrived[number] = now
                n_left -= 1
    pipe.send(arrived)
    consumer.close()


class Sender:
    """An idempotent producer that notes when each record is acknowledged."""

    def __init__(self, load: Load) -> None:
        self.load = load
        self.acknowledged = array("d", bytes(8 * load.n_records))
        self.errors: list[KafkaError] = []
        settings = {
            "enable.idempotence": True,
            "linger.ms": 1,
            "compression.type": "zstd" if load.work.is_compressed else "none",
            # A full queue would make the producer wait for the server.
            "queue.buffering.max.messages": 10_000_000,
            "queue.buffering.max.kbytes": 2_000_000,
        }
        self.producer = Producer({"bootstrap.servers": load.address, "on_delivery": self.note, **settings, **CLIENT})

    def note(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.errors.append(error)
        elif (value := message.value()) != PRIMER:
            self.acknowledged[int(value[:N_DIGITS])] = time.monotonic()

    def prime(self) -> None:
        for partition in range(self.load.work.n_partitions):
            self.producer.produce(self.load.topic, PRIMER, partition=partition)
        assert not self.producer.flush(TIMEOUT_SECONDS) and not self.errors, f"the first records failed: {self.errors}"

    def poll(self, is_over: threading.Event) -> None:
        while not is_over.is_set():
            self.producer.poll(0.1)

    def send(self) -> tuple[float, list[float]]:
        """Returns when the first burst was due, and how late each was sent."""
        load = self.load
        values = load.work.values()
        is_over = threading.Event()
        poller = threading.Thread(target=self.poll, args=[is_over], daemon=True)
        poller.start()
        began = time.monotonic() + 0.1
        lateness = []
        for tick in range(load.n_ticks):
            due = began + tick * TICK_SECONDS
            time.sleep(max(0, due - time.monotonic()))
            lateness.append(time.monotonic() - due)
            for number in range(tick * load.n_per_tick, (tick + 1) * load.n_per_tick):
                value = b"%0*d" % (N_DIGITS, number) + values[number % len(values)]
                self.producer.produce(load.topic, value, partition=tick % load.work.n_partitions)
        self.producer.flush(TIMEOUT_SECONDS)
        is_over.set()
        poller.join()
        return began, lateness


def run(load: Load) -> Times:
    """Needs a process in which no other thread runs Python. Fails unless each record is acknowledged and consumed."""
    gc.disable()
    sys.setswitchinterval(0.0002)
    context = multiprocessing.get_context("spawn")
    ours, theirs = context.Pipe()
    consumer = context.Process(target=consume, args=(load, theirs), daemon=True)
    consumer.start()
    sender = Sender(load)
    sender.prime()
    assert ours.poll(TIMEOUT_SECONDS) and ours.recv() == "ready", "the consumer didn't get the first records"
    began, lateness = sender.send()
    assert all(sender.acknowledged), f"not all records were acknowledged: {sender.errors[:1]}"
    arrived = ours.recv()
    consumer.join()
    assert all(arrived), "not all records were consumed"

    def since_due(times: array) -> list[float]:
        return [each - began - number // load.n_per_tick * TICK_SECONDS for number, each in enumerate(times)]

    return Times(since_due(sender.acknowledged), since_due(arrived), lateness)
