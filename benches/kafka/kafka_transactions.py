"""The producers of `./transactions`: librdkafka's, and one that sends each request itself and costs less CPU."""

import logging
import selectors
import time
import uuid
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from struct import pack, unpack_from

import confluent_kafka as ck
from kafka_brokers import Brokers, wait_until
from kafka_runs import Records, prepare
from kafka_wire import TIMEOUT_SECONDS, Connection, batch_of_one, partition_0, request, string

PRODUCE, FETCH, FIND_COORDINATOR, INIT_PRODUCER_ID = 0, 1, 10, 22
ADD_PARTITIONS_TO_TXN, ADD_OFFSETS_TO_TXN, END_TXN, TXN_OFFSET_COMMIT = 24, 25, 26, 28
# Kafka responds with this error until it has written the markers of the producer's previous transaction.
CONCURRENT_TRANSACTIONS = 51
COMMIT_INTERVAL_SECONDS = 0.1

# Yields requests, and is sent their responses.
Steps = Generator[bytes, bytes, None]


def step(api: int, body: bytes, version: int = 0, error_at: int = -2) -> Steps:
    """In most of these responses, the last field is the error code."""
    error = CONCURRENT_TRANSACTIONS
    while error == CONCURRENT_TRANSACTIONS:
        (error,) = unpack_from(">h", (yield request(api, version, body)), error_at)
    assert not error, f"the response to a request of the API {api} has the error code {error}"


def append(topic: str, batch: bytes, name: bytes = pack(">h", -1)) -> Steps:
    """A Produce request. `name` is the encoded transactional id, if there is one."""
    return step(PRODUCE, name + pack(">hi", -1, 60_000) + partition_0(topic, batch), 3, len(partition_0(topic)))


def run_together(work: dict[Connection, Steps]) -> None:
    """Runs each connection's steps, with one request in flight on each."""
    with selectors.DefaultSelector() as selector:
        for connection, steps in work.items():
            connection.socket.sendall(next(steps))
            selector.register(connection.socket, selectors.EVENT_READ, connection)
        while selector.get_map():
            ready = selector.select(TIMEOUT_SECONDS)
            assert ready, "the broker doesn't respond"
            for connection in (key.data for key, _ in ready):
                try:
                    connection.socket.sendall(work[connection].send(connection.receive()))
                except StopIteration:
                    selector.unregister(connection.socket)


class RawProducer(Connection):
    """Writes transactions of one record to partition 0 of a topic. The broker must be the only one."""

    def __init__(self, address: str, topic: str) -> None:
        super().__init__(address)
        self.topic = topic
        self.name = string(uuid.uuid4().hex)
        self.n_records = 0
        wait_until("the producer has an id", self.initialize)

    def initialize(self) -> bool:
        # Kafka creates its coordinator's topic when it is first asked for the coordinator.
        self.call(FIND_COORDINATOR, 1, self.name + b"\1")
        response = self.call(INIT_PRODUCER_ID, 0, self.name + pack(">i", 1000 * TIMEOUT_SECONDS))
        error, self.producer_id, epoch = unpack_from(">hqh", response, 4)
        self.identity = pack(">qh", self.producer_id, epoch)
        return not error

    def run(self, steps: Steps) -> None:
        run_together({self: steps})

    def write(self) -> Steps:
        yield from step(ADD_PARTITIONS_TO_TXN, self.name + self.identity + partition_0(self.topic))
        yield from append(self.topic, batch_of_one(self.producer_id, self.n_records, True), self.name)
        self.n_records += 1

    def send_offset(self, offset: int) -> Steps:
        group, offsets = string("workers"), partition_0(self.topic, pack(">q", offset) + string(""))
        yield from step(ADD_OFFSETS_TO_TXN, self.name + self.identity + group)
        yield from step(TXN_OFFSET_COMMIT, self.name + group + self.identity + offsets)

    def end(self, is_committed: bool = True) -> Steps:
        return step(END_TXN, self.name + self.identity + pack(">?", is_committed))

    def transaction(self, is_committed: bool = True) -> Steps:
        yield from self.write()
        yield from self.end(is_committed)


def milliseconds_until_fetched(consumer: Connection, topic: str, offset: int, publish: Callable[[], None]) -> float:
    """From the start of `publish` until a Fetch that was waiting at this offset has its record."""
    body = pack(">iiiib", -1, 10_000, 1, 1000, 1) + partition_0(topic, pack(">qi", offset, 1000))
    consumer.socket.sendall(request(FETCH, 4, body))
    # Nothing shows when the request has begun to wait. This pause is far longer than that takes.
    time.sleep(0.01)
    began = time.monotonic()
    publish()
    response = consumer.receive()
    seconds = time.monotonic() - began
    assert response.endswith(b"\x02x\0"), f"the consumer got no record: {response}"
    return 1000 * seconds


def librdkafka_producer(brokers: Brokers, topic: str, is_transactional: bool, linger_ms: int) -> ck.Producer:
    settings = {"bootstrap.servers": brokers.address, "enable.idempotence": True, "linger.ms": linger_ms}
    # A commit waits until the queue is empty. A longer queue would make commits rarer than they are meant to be.
    settings |= {"queue.buffering.max.kbytes": 8192, "socket.nagle.disable": True, "logger": logging.getLogger()}
    producer = ck.Producer(settings | ({"transactional.id": uuid.uuid4().hex} if is_transactional else {}))
    producer.list_topics(topic, TIMEOUT_SECONDS)
    if is_transactional:
        producer.init_transactions(TIMEOUT_SECONDS)
        producer.begin_transaction()
    return producer


def commit(producer: ck.Producer) -> None:
    producer.commit_transaction(TIMEOUT_SECONDS)
    producer.begin_transaction()


def stream(brokers: Brokers, topic: str, records: Records, is_transactional: bool) -> float:
    """Produces with librdkafka, as fast as it can. Returns thousands of records a second."""
    producer, value = librdkafka_producer(brokers, topic, is_transactional, 10), bytes(records.n_bytes)
    finish = (lambda: commit(producer)) if is_transactional else (lambda: producer.flush(TIMEOUT_SECONDS))
    # The first record waits for the producer's id and for its connection.
    producer.produce(topic, value)
    finish()
    prepare(brokers)
    began = last_commit = time.monotonic()
    n_sent = 1
    while n_sent < records.n_records:
        try:
            producer.produce(topic, value)
            n_sent += 1
        except BufferError:
            producer.poll(0.001)
        if n_sent % 256 == 0 and (now := time.monotonic()) - last_commit >= COMMIT_INTERVAL_SECONDS:
            last_commit = now
            if is_transactional:
                commit(producer)
    finish()
    return (n_sent - 1) / (time.monotonic() - began) / 1000


def commit_rate(brokers: Brokers, topic: str, work: Callable[[], int]) -> float:
    """`work` returns its number of commits. A consumer has to find a record for each."""
    prepare(brokers)
    began = time.monotonic()
    n_commits = work()
    seconds = time.monotonic() - began
    brokers.consume(topic, n_commits)
    return n_commits / seconds


def raw_commit_rate(n_producers: int, seconds: float, brokers: Brokers) -> float:
    topic = brokers.create_topic(1)
    producers = [RawProducer(brokers.address, topic) for _ in range(n_producers)]

    def commit_until(deadline: float, producer: RawProducer) -> Steps:
        while time.monotonic() < deadline:
            yield from producer.transaction()

    def n_commits() -> int:
        deadline = time.monotonic() + seconds
        run_together({producer: commit_until(deadline, producer) for producer in producers})
        return sum(producer.n_records for producer in producers)

    return commit_rate(brokers, topic, n_commits)


def librdkafka_commit_rate(n_producers: int, seconds: float, brokers: Brokers) -> float:
    topic = brokers.create_topic(1)

    def n_commits(producer: ck.Producer) -> int:
        deadline, count = time.monotonic() + seconds, 0
        while time.monotonic() < deadline:
            producer.produce(topic, b"x")
            commit(producer)
            count += 1
        return count

    with ThreadPoolExecutor(n_producers) as pool:
        producers = list(pool.map(lambda _: librdkafka_producer(brokers, topic, True, 0), range(n_producers)))
        return commit_rate(brokers, topic, lambda: sum(pool.map(n_commits, producers)))
