"""Compacted topics, whose records the server really removes."""

import asyncio
import contextlib
import json

import aiokafka
import kafka
from broker import (
    KAFKAJS,
    NODE_FLAGS,
    PLATFORMATIC,
    ROOT,
    WAIT,
    admin_client,
    consumer,
    expect_error,
    produce,
    result,
    server,
    take,
)
from confluent_kafka.admin import NewTopic
from nodes import cluster, wait_until
from programs import GRPC, KAFKA, run

EAGER = "--compact-delay 0s"
Records = list[tuple[int, bytes | None]]
# A gap at the start, gaps in between, and a delete marker at the end.
LEFT: Records = [(7, b"7"), (297, b"297"), (299, b"299"), (300, None)]
END = 301


def wait_for_compaction(topic: str, n_left: int) -> None:
    run(f"proglog topics set {topic} --compact-max-lag 1s --server {GRPC}")
    read = f"proglog read --topic {topic} --format %o --server {GRPC}"
    wait_until("superseded records are removed", lambda: len(run(read).split()) == n_left)


def confluent_reads() -> Records:
    with consumer("confluent") as member:
        member.subscribe(["orders"])
        messages = take(member, len(LEFT))
        assert member.position(member.assignment())[0].offset == END
    return [(message.offset(), message.value()) for message in messages]


def kafka_python_reads() -> Records:
    options = {"bootstrap_servers": KAFKA, "auto_offset_reset": "earliest", "consumer_timeout_ms": 1000 * WAIT}
    with contextlib.closing(kafka.KafkaConsumer("orders", **options)) as member:
        records = [next(member) for _ in LEFT]
        assert member.position(kafka.TopicPartition("orders", 0)) == END
    return [(record.offset, record.value) for record in records]


async def aiokafka_reads() -> Records:
    async with aiokafka.AIOKafkaConsumer("orders", bootstrap_servers=KAFKA, auto_offset_reset="earliest") as member:
        records = [await member.getone() for _ in LEFT]
        assert await member.position(aiokafka.TopicPartition("orders", 0)) == END
    return [(record.offset, record.value) for record in records]


def check_clients_read_a_compacted_topic() -> None:
    """All clients of the manual but rsyslog, which only produces."""
    with server(EAGER):
        admin = admin_client()
        result(admin.create_topics([NewTopic("orders", 1, config={"cleanup.policy": "compact"})]))
        expect_error("INVALID_RECORD", lambda: produce("orders", [{"value": b"no key"}]))
        updates = [{"key": "once" if n == 7 else f"k{n % 3}", "value": f"{n}"} for n in range(300)]
        produce("orders", [*updates, {"key": "k1", "value": None}])
        wait_for_compaction("orders", len(LEFT))
        assert confluent_reads() == LEFT
        assert kafka_python_reads() == LEFT
        assert asyncio.run(asyncio.wait_for(aiokafka_reads(), WAIT)) == LEFT
        kcat = f"timeout {WAIT} kcat -b {KAFKA} -C -e -t orders -f '%o '"
        assert run(kcat) == "7 297 299 300 "
        assert run(f"{kcat} -o 8") == "297 299 300 "
        values = json.dumps([value and value.decode() for _, value in LEFT])
        for client in KAFKAJS, PLATFORMATIC:
            run(f"{client} {KAFKA} afterCompaction '{values}'")
        cursors = run(f"proglog --log orders cursors list --output json --server {GRPC}").splitlines()
        committed = {cursor["name"]: cursor["offset"] for cursor in map(json.loads, cursors)}
        assert committed == {"confluent": END, "mailer": END, "orders": END}, committed


def check_a_cluster_takes_the_setting_and_demands_keys() -> None:
    with cluster("proglog", *NODE_FLAGS) as nodes:
        leader = nodes.leader()
        follower = nodes.address(next(name for name in nodes.processes if name != leader), "grpc")
        run(f"proglog logs create prices --compact --server {follower}")
        append = f"proglog --log prices append --server {follower} --output json"
        assert "key_required" in run(f"echo 1 | {append} 2>&1 || true")
        assert json.loads(run(f"echo 1 | {append} --key fig"))["first_offset"] == 0


def check_quix_streams() -> None:
    """Quix Streams pins its own confluent-kafka, so it has an environment of its own."""
    count = f"{ROOT}/target/quix/bin/python {ROOT}/tests/system/kafka/word_count.py {KAFKA}"
    with server(EAGER):
        assert run(f"{count} state fig pear fig fig") == "fig=3 pear=1\n"
        assert run(f"{count} state fig") == "fig=4\n"
        topics = run(f"proglog topics list --output json --server {GRPC}").splitlines()
        names = [json.loads(line)["name"] for line in topics]
        wait_for_compaction(next(name for name in names if name.startswith("changelog")), 2)
        assert run(f"{count} lost-state fig pear") == "fig=5 pear=2\n"
