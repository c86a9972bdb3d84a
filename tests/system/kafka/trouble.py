"""Stock clients in ordinary trouble: removed and discarded records, and batches at the limits."""

import asyncio
import contextlib
import subprocess
from pathlib import Path
from unittest import mock

import aiokafka
import confluent_kafka as ck
import kafka
from broker import ISOLATION_LEVELS, KAFKAJS, WAIT, consume, consumer, expect_error, produce, server, take
from nodes import cluster, wait_until
from programs import KAFKA, run


def discard_the_last_records() -> None:
    """The log `orders` keeps the offsets 0 and 1, and ends at 4."""
    run("proglog -d data logs create orders")
    run("for word in one two lost lost; do echo $word | proglog -d data --log orders append; done")
    (store,) = Path("data/logs").rglob("*.store")
    store.write_bytes(store.read_bytes().replace(b"lost", b"LOST"))
    run("proglog -d data --log orders repair --yes --accept-loss")


def confluent_reaches_the_end(level: str) -> None:
    with consumer(level, isolation_level=level) as member:
        member.assign([ck.TopicPartition("orders", 0, 0)])
        assert [message.value() for message in take(member, 2)] == [b"one", b"two"]

        def is_at_the_end() -> bool:
            assert member.poll(0.1) is None
            return member.position(member.assignment())[0].offset == 4

        wait_until("confluent-kafka is at the end", is_at_the_end)


def kafka_python_reaches_the_end(level: str) -> None:
    partition = kafka.TopicPartition("orders", 0)
    values = []
    options = {"bootstrap_servers": KAFKA, "auto_offset_reset": "earliest", "isolation_level": level}
    with contextlib.closing(kafka.KafkaConsumer(**options)) as member:
        member.assign([partition])

        def is_at_the_end() -> bool:
            values.extend(message.value for message in member.poll(100).get(partition, []))
            return member.position(partition) == 4

        wait_until("kafka-python is at the end", is_at_the_end)
    assert values == [b"one", b"two"], values


async def aiokafka_reaches_the_end(level: str) -> None:
    partition = aiokafka.TopicPartition("orders", 0)
    values = []
    options = {"bootstrap_servers": KAFKA, "auto_offset_reset": "earliest", "isolation_level": level}
    async with aiokafka.AIOKafkaConsumer(**options) as member:
        member.assign([partition])
        while await member.position(partition) != 4:
            values.extend(message.value for message in (await member.getmany(timeout_ms=100)).get(partition, []))
    assert values == [b"one", b"two"], values


def check_every_client_reaches_the_end_after_a_repair() -> None:
    discard_the_last_records()
    with server():
        for level in ISOLATION_LEVELS:
            assert run(f"timeout {WAIT} kcat -b {KAFKA} -C -t orders -e -X isolation.level={level}") == "one\ntwo\n"
            confluent_reaches_the_end(level)
            kafka_python_reaches_the_end(level)
            asyncio.run(asyncio.wait_for(aiokafka_reaches_the_end(level), WAIT))
        run(f"timeout {WAIT} env {KAFKAJS} {KAFKA} afterRepair")


def check_kafkajs_goes_on_after_retention() -> None:
    with server():
        run(f"timeout {WAIT} env {KAFKAJS} {KAFKA} afterRetention")


def check_codecs_at_their_highest_levels() -> None:
    value = b"".join(b"%d " % (number * number) for number in range(50_000))
    levels = {"gzip": 9, "snappy": 0, "lz4": 12, "zstd": 12}

    def as_a_stream(data: bytes) -> bytes:
        """As Java's producer does with compression.zstd.level=22, this declares a window of 128 MiB."""
        return subprocess.run(["zstd", "--ultra", "-22"], input=data, capture_output=True, check=True).stdout

    with server():
        for codec, level in levels.items():
            produce("orders", [{"value": value}], compression_codec=codec, compression_level=level)
        with (
            mock.patch("kafka.record.default_records.zstd_encode", side_effect=as_a_stream) as encode,
            mock.patch("kafka.codec.zstd", object()),
            contextlib.closing(kafka.KafkaProducer(bootstrap_servers=KAFKA, compression_type="zstd")) as producer,
        ):
            assert producer.send("orders", value).get(WAIT).offset == 4 and encode.called
        assert [message.value() for message in consume("orders", 5)] == [value] * 5


def expect_the_batch_limit(brokers: str) -> None:
    def send(n_records: int, n_bytes: int) -> list[int]:
        """Sends one batch."""
        sizes = {"batch_size": 1 << 25, "message_max_bytes": 1 << 25, "batch_num_messages": n_records}
        options = {"linger_ms": 30_000, "enable_idempotence": True, "queue_buffering_max_messages": 0, **sizes}
        return produce("orders", [{"value": b"x" * n_bytes}] * n_records, bootstrap_servers=brokers, **options)

    assert send(100_000, 150) == list(range(100_000))
    expect_error("MSG_SIZE_TOO_LARGE", lambda: send(17, 1 << 20))


def check_one_batch_limit_for_a_server_and_a_cluster() -> None:
    with server():
        expect_the_batch_limit(KAFKA)
    # A debug build on a busy machine takes seconds for such a batch, which must not count as a stall.
    with cluster("proglog", "--kafka-addr={kafka}", "--election-timeout=6s") as nodes:
        expect_the_batch_limit(nodes.all("kafka"))
