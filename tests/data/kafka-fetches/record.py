"""Fills four topics of a new Kafka broker, and records its Fetch responses here. See README.md."""

import socket
import struct
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

ADDRESS = sys.argv[1]
BROKER = {"bootstrap.servers": ADDRESS}
ADMIN = AdminClient(BROKER)
CODECS = ["gzip", "snappy", "lz4", "zstd"]


def create(topic: str, settings: dict) -> None:
    ADMIN.create_topics([NewTopic(topic, 1, 1, config=settings)])[topic].result()


def configure(topic: str, settings: dict) -> None:
    for done in ADMIN.alter_configs([ConfigResource("topic", topic, set_config=settings)]).values():
        done.result()
    time.sleep(1)


def producer(settings: dict | None = None) -> Producer:
    made = Producer(BROKER | {"linger.ms": 200} | (settings or {}))
    if "transactional.id" in (settings or {}):
        made.init_transactions()
    return made


def batch(sender: Producer, topic: str, *records: str) -> None:
    """Sends one batch. Each record is a text `KEY=VALUE`, or only a key for a null value."""
    sender.list_topics(topic)
    for record in records:
        key, _, value = record.partition("=")
        sender.produce(topic, value or None, key, 0)
    sender.flush()


def transactions(topic: str) -> None:
    create(topic, {})
    ann, bob = (producer({"transactional.id": name}) for name in ["ann", "bob"])
    plain = producer()
    batch(plain, topic, "plain=1", "plain=2")
    ann.begin_transaction()
    bob.begin_transaction()
    batch(ann, topic, "ann=aborted", "ann=aborted")
    batch(bob, topic, "bob=1", "bob=2")
    batch(ann, topic, "ann=aborted")
    batch(plain, topic, "plain=3")
    ann.abort_transaction()
    ann.begin_transaction()
    batch(ann, topic, "ann=1", "ann=2")
    bob.commit_transaction()
    bob.begin_transaction()
    batch(bob, topic, "bob=aborted", "bob=aborted")
    ann.commit_transaction()
    ann.begin_transaction()
    batch(ann, topic, "ann=aborted")
    bob.abort_transaction()
    ann.abort_transaction()
    time.sleep(1)
    ann.begin_transaction()
    batch(ann, topic, "ann=open")
    batch(plain, topic, "plain=behind-the-open-transaction")
    record(topic)


def compacted(topic: str) -> None:
    create(topic, {})
    plain = producer()
    idle = producer({"enable.idempotence": True})
    carl = producer({"transactional.id": "carl"})
    batch(plain, topic, "a=old", "b=1", "c=old", "d=1", "e=old")
    batch(plain, topic, "a=old", "c=old")
    batch(idle, topic, "e=old", "a=old")
    carl.begin_transaction()
    batch(carl, topic, "b=aborted")
    carl.abort_transaction()
    carl.begin_transaction()
    batch(carl, topic, "f=1", "a=old")
    carl.commit_transaction()
    batch(plain, topic, "a=2", "c", "e=2")
    configure(topic, {"segment.ms": "100"})
    # A response ends with its segment, so the record that starts the next one stays in an open transaction.
    carl.begin_transaction()
    batch(carl, topic, "g=open")
    configure(topic, {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01"})
    time.sleep(5)
    record(topic)


def codecs(topic: str) -> None:
    create(topic, {})
    long = "x" * 60
    for codec in CODECS:
        batch(producer({"compression.type": codec}), topic, *(f"librdkafka-{codec}={n}{long}" for n in range(3)))
    plain = producer()
    headers = [("twice", b"1"), ("null", None), ("twice", b"2"), ("empty", b"")]
    plain.produce(topic, b"", None, 0, headers=headers, timestamp=1000)
    plain.produce(topic, None, b"", 0, timestamp=1)
    plain.flush()
    for codec in CODECS:
        configure(topic, {"compression.type": codec})
        batch(plain, topic, *(f"java-{codec}={n}{long}" for n in range(3)))
    record(topic)


def append_time(topic: str) -> None:
    create(topic, {"message.timestamp.type": "LogAppendTime"})
    plain = producer()
    for number in range(3):
        plain.produce(topic, str(number), None, 0, timestamp=1000 * (number + 1))
    plain.flush()
    record(topic)


def fetch(topic: str) -> bytes:
    """Returns the response to Fetch 12, with read_committed, from offset 0 of partition 0."""
    header = struct.pack(">hhihb", 1, 12, 0, 0, 0)
    limits = struct.pack(">iiiibii", -1, 500, 1, 1 << 20, 1, 0, -1)
    partition = struct.pack(">iiqiqi", 0, -1, 0, -1, -1, 1 << 20)
    request = header + limits + bytes([2, len(topic) + 1]) + topic.encode() + b"\2" + partition + b"\0\0\1\1\0"
    host, port = ADDRESS.split(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        stream = connection.makefile("rb")
        return stream.read(int.from_bytes(stream.read(4)))


def text(value: bytes | None) -> str:
    return "null" if value is None else f'"{value.decode()}"'


def record(topic: str) -> None:
    Path(__file__).with_name(f"{topic}.fetch").write_bytes(fetch(topic))
    settings = {"group.id": "unused", "isolation.level": "read_committed", "enable.partition.eof": True}
    consumer = Consumer(BROKER | settings | {"enable.auto.commit": False, "check.crcs": True})
    consumer.assign([TopicPartition(topic, 0, 0)])
    lines = []
    while not (message := consumer.poll()).error():
        kind, milliseconds = message.timestamp()
        fields = [message.offset(), ["", "create", "append"][kind], milliseconds, text(message.key())]
        fields += [text(message.value()), *(f"{name}={text(value)}" for name, value in message.headers() or [])]
        lines.append(" ".join(map(str, fields)))
    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
    Path(__file__).with_name(f"{topic}.txt").write_text("\n".join([*lines, f"end {message.offset()}", ""]))
    consumer.close()


transactions("transactions")
compacted("compacted")
codecs("codecs")
append_time("append-time")
