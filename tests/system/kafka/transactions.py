"""Each client commits and aborts records with offsets, and reads only committed records at both isolation levels."""

import asyncio
import contextlib
import json
import subprocess
from collections.abc import Iterator

import aiokafka
import confluent_kafka as ck
import kafka
from broker import (
    ISOLATION_LEVELS,
    KAFKAJS,
    PLATFORMATIC,
    QUICK,
    ROOT,
    WAIT,
    admin_client,
    consumer,
    produce,
    result,
    server,
    take,
    transactional_producer,
)
from confluent_kafka.admin import NewTopic
from nodes import wait_until
from programs import KAFKA, background, run

# Each transaction's values for the topic `orders`, its offset for the group `workers` in the topic `input`, and whether
# it commits. The last one aborts, so a reader reaches the end only if it can pass offsets without any record.
PLAN = [(["first"], 1, False), (["one", "two"], 2, True), (["last"], 3, False)]
COMMITTED = ["one", "two"]
END = 4


def kcat(topic: str, isolation: str = "read_committed") -> str:
    """A command that prints the topic's values, and ends at its end."""
    return f"timeout {WAIT} kcat -q -b {KAFKA} -C -e -t {topic} -X isolation.level={isolation} -X fetch.wait.max.ms=50"


def create(*topics: str) -> None:
    admin = admin_client()
    for topic in topics:
        result(admin.create_topics([NewTopic(topic, 1)]))


@contextlib.contextmanager
def server_for_the_plan() -> Iterator[None]:
    """Checks afterwards what the client has left."""
    with server():
        create("input", "orders")
        produce("input", [{"value": b"v"}] * len(PLAN))
        yield
        assert run(kcat("orders")).split() == COMMITTED
        with consumer("workers") as group:
            assert group.committed([ck.TopicPartition("input", 0)], WAIT)[0].offset == 2


def check_transactions_of_kafkajs() -> None:
    with server_for_the_plan():
        run(f"{KAFKAJS} {KAFKA} transactions '{json.dumps(PLAN)}'")


def check_transactions_of_platformatic() -> None:
    with server_for_the_plan():
        run(f"{PLATFORMATIC} {KAFKA} transactions '{json.dumps(PLAN)}'")


def kafka_python_reads(isolation: str) -> list[str]:
    options = {"bootstrap_servers": KAFKA, "auto_offset_reset": "earliest", "isolation_level": isolation}
    orders = kafka.TopicPartition("orders", 0)
    values: list[str] = []
    with contextlib.closing(kafka.KafkaConsumer(**options)) as reader:
        reader.assign([orders])

        def has_reached_the_end() -> bool:
            values.extend(record.value.decode() for record in reader.poll(100).get(orders, []))
            return reader.position(orders) == END

        wait_until("kafka-python has reached the end", has_reached_the_end)
    return values


def check_transactions_of_kafka_python() -> None:
    with server_for_the_plan():
        with contextlib.closing(kafka.KafkaProducer(bootstrap_servers=KAFKA, transactional_id="one")) as producer:
            producer.init_transactions()
            for values, offset, is_committed in PLAN:
                producer.begin_transaction()
                for value in values:
                    producer.send("orders", value.encode()).get(WAIT)
                offsets = {kafka.TopicPartition("input", 0): kafka.OffsetAndMetadata(offset, "", -1)}
                producer.send_offsets_to_transaction(offsets, "workers")
                (producer.commit_transaction if is_committed else producer.abort_transaction)()
        for isolation in ISOLATION_LEVELS:
            assert kafka_python_reads(isolation) == COMMITTED


async def aiokafka_writes() -> None:
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=KAFKA, transactional_id="one") as producer:
        for values, offset, is_committed in PLAN:
            await producer.begin_transaction()
            for value in values:
                await producer.send_and_wait("orders", value.encode())
            await producer.send_offsets_to_transaction({aiokafka.TopicPartition("input", 0): offset}, "workers")
            await (producer.commit_transaction if is_committed else producer.abort_transaction)()


async def aiokafka_reads(isolation: str) -> list[str]:
    options = {"bootstrap_servers": KAFKA, "auto_offset_reset": "earliest", "isolation_level": isolation}
    orders = aiokafka.TopicPartition("orders", 0)
    values: list[str] = []
    async with aiokafka.AIOKafkaConsumer("orders", **options) as reader:
        while await reader.position(orders) != END:
            values += [record.value.decode() for record in (await reader.getmany(timeout_ms=100)).get(orders, [])]
    return values


def check_transactions_of_aiokafka() -> None:
    with server_for_the_plan():
        asyncio.run(asyncio.wait_for(aiokafka_writes(), WAIT))
        for isolation in ISOLATION_LEVELS:
            assert asyncio.run(asyncio.wait_for(aiokafka_reads(isolation), WAIT)) == COMMITTED


def check_kcat_beside_an_open_transaction() -> None:
    """With `read_committed`, kcat ends at the stable offset. With `read_uncommitted`, it waits for the outcome."""
    with server():
        create("orders")
        produce("orders", [{"value": b"before"}])
        producer = transactional_producer("one")
        producer.begin_transaction()
        producer.produce("orders", b"open")
        assert producer.flush(WAIT) == 0
        assert produce("orders", [{"value": b"behind"}]) == [2]
        command = [*kcat("orders", "read_uncommitted").split(), "-u"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as waiting:
            assert waiting.stdout.readline() == "before\n"
            assert run(kcat("orders")) == "before\n"
            producer.abort_transaction(WAIT)
            assert waiting.stdout.read() == "behind\n"
        assert waiting.returncode == 0
        assert run(kcat("orders")) == "before\nbehind\n"


def check_kafka_python_learns_of_a_timeout_and_goes_on() -> None:
    with server():
        create("totals")
        producer = kafka.KafkaProducer(bootstrap_servers=KAFKA, transactional_id="slow", transaction_timeout_ms=6000)
        producer.init_transactions()
        producer.begin_transaction()
        producer.send("totals", b"early").get(WAIT)
        wait_until("the transaction has timed out", lambda: end_of_totals("read_committed") == 1)
        with contextlib.suppress(kafka.errors.KafkaError):
            producer.send("totals", b"late")
            producer.commit_transaction()
            raise AssertionError("a lost transaction is reported as committed")
        producer.abort_transaction()
        producer.begin_transaction()
        producer.send("totals", b"next")
        producer.commit_transaction()
        producer.close()
        assert run(kcat("totals")) == "next\n"


def end_of_totals(isolation: str) -> int:
    """For `read_committed`, this is the stable offset."""
    with consumer("ends", isolation_level=isolation) as reader:
        return reader.get_watermark_offsets(ck.TopicPartition("totals", 0), WAIT)[1]


def check_quix_streams_counts_exactly_once() -> None:
    words = ["fig", "pear", "fig"] * 10
    expected = [f"{word}={words[: at + 1].count(word)}" for at, word in enumerate(words)]
    program = f"{ROOT}/target/quix/bin/python {ROOT}/tests/system/kafka/word_totals.py {KAFKA}"

    def wait_for_totals(process: subprocess.Popen[bytes], n_committed: int, n_open: int) -> None:
        def has_written_them() -> bool:
            assert process.poll() is None, run("tail -n 30 quix.log")
            stable, end = map(end_of_totals, ISOLATION_LEVELS)
            return end - stable == n_open and len(run(kcat("totals")).split()) >= n_committed

        wait_until(f"{n_committed} totals are committed, and {n_open} are open", has_written_them)

    with server():
        create("words", "totals")
        produce("words", [{"key": word, "value": word} for word in words])
        # The second run has the first one's state, and the third has to restore it from the changelog.
        for arguments, n_committed, n_open in ("state 15", 10, 5), ("state 13", 20, 3), ("lost-state", 30, 0):
            with background(f"{program} {arguments} >quix.log 2>&1") as process:
                try:
                    wait_for_totals(process, n_committed, n_open)
                finally:
                    process.kill()
        assert run(kcat("totals")).split() == expected


def check_a_rebalance_does_not_reset_a_partition_that_waits_for_a_transaction() -> None:
    with server():
        for topic in "input", "other":
            produce(topic, [{"value": b"v"}] * 3)
        producer = transactional_producer("copier")
        with consumer("copiers", enable_auto_commit=False, **QUICK) as successor:
            producer.begin_transaction()
            offsets = [ck.TopicPartition("input", 0, 2)]
            producer.send_offsets_to_transaction(offsets, successor.consumer_group_metadata(), WAIT)
            successor.incremental_assign([ck.TopicPartition("input", 0)])
            for _ in range(3):
                successor.incremental_assign([ck.TopicPartition("other", 0, 0)])
                assert {record.topic() for record in take(successor, 3)} == {"other"}, "RESET to the start"
                successor.incremental_unassign([ck.TopicPartition("other", 0)])
            producer.commit_transaction(WAIT)
            assert take(successor, 1)[0].offset() == 2, "RESET to the start"
