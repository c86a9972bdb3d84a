"""Compressed topics, which every client has to read without any package beyond its default installation."""

import asyncio
import contextlib
import hashlib
import json
import re

import aiokafka
import kafka
from broker import KAFKAJS, PLATFORMATIC, WAIT, admin_client, consume, produce, result, server
from confluent_kafka.admin import NewTopic
from programs import KAFKA, get, run

# The server compresses the former, in several blocks of snappy and lz4. It stores the latter as they came.
PLAIN = [f"{number:x<700}" for number in range(100)]
COMPRESSED = [f"{hashlib.sha256(bytes([number])).hexdigest():y<200}" for number in range(50)]
VALUES = PLAIN + COMPRESSED


def n_stored_records() -> int:
    (count,) = re.findall(r'^proglog_kafka_fetched_records_total{source="cache"} (\d+)', get("/metrics"), re.M)
    return int(count)


def kafka_python_reads() -> list[str]:
    options = {"bootstrap_servers": KAFKA, "auto_offset_reset": "earliest", "consumer_timeout_ms": 1000 * WAIT}
    with contextlib.closing(kafka.KafkaConsumer("orders", **options)) as member:
        return [next(member).value.decode() for _ in VALUES]


async def aiokafka_reads() -> list[str]:
    async with aiokafka.AIOKafkaConsumer("orders", bootstrap_servers=KAFKA, auto_offset_reset="earliest") as member:
        return [(await member.getone()).value.decode() for _ in VALUES]


def read_with_all_clients(codec: str) -> None:
    """All clients of the manual but rsyslog, which only produces."""
    n_before = n_stored_records()
    assert [message.value().decode() for message in consume("orders", len(VALUES), codec)] == VALUES
    kcat = f"timeout {WAIT} kcat -b {KAFKA} -C -e -t orders -X fetch.wait.max.ms=10"
    assert run(kcat).split() == VALUES
    assert n_stored_records() == n_before + 2 * len(COMPRESSED), "librdkafka gets the codec"
    assert run(f"{kcat} -X client.software.name=plain").split() == VALUES
    assert kafka_python_reads() == VALUES
    assert asyncio.run(asyncio.wait_for(aiokafka_reads(), WAIT)) == VALUES
    for client in KAFKAJS, PLATFORMATIC:
        run(f'{client} {KAFKA} afterCompaction "$(cat)"', json.dumps(VALUES))
    assert n_stored_records() == n_before + 2 * len(COMPRESSED), "the others get plain records"


def check_clients_read_topics_of_every_codec() -> None:
    with server():
        admin = admin_client()
        for codec in "gzip", "snappy", "lz4", "zstd":
            result(admin.create_topics([NewTopic("orders", 1, config={"compression.type": codec})]))
            produce("orders", [{"value": value} for value in PLAIN])
            # The producer waits for its flush. A delay would otherwise split off a small batch, which is rewritten.
            produce("orders", [{"value": value} for value in COMPRESSED], compression_type=codec, linger_ms=1000 * WAIT)
            read_with_all_clients(codec)
            result(admin.delete_topics(["orders"]))
