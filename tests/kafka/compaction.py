"""Compacted topics, whose records the server really removes."""

import json

import confluent_kafka as ck
import kafka
from broker import NODE_FLAGS, ROOT, admin_client, consume, expect_error, produce, result, server
from confluent_kafka.admin import NewTopic
from nodes import cluster, wait_until
from programs import GRPC, KAFKA, run

EAGER = "--compact-delay 0s"


def wait_for_compaction(topic: str, n_left: int) -> None:
    run(f"proglog topics set {topic} --compact-max-lag 1s --server {GRPC}")
    read = f"proglog read --topic {topic} --format %o --server {GRPC}"
    wait_until("superseded records are removed", lambda: len(run(read).split()) == n_left)


def check_clients_read_a_compacted_topic() -> None:
    with server(EAGER):
        admin = admin_client()
        result(admin.create_topics([NewTopic("prices", 1, config={"cleanup.policy": "compact"})]))
        expect_error("INVALID_RECORD", lambda: produce("prices", [{"value": b"no key"}]))
        updates = [{"key": f"k{n % 3}", "value": f"{n}"} for n in range(300)]
        produce("prices", [{"key": "once", "value": "kept"}, *updates, {"key": "k1", "value": None}])
        wait_for_compaction("prices", 4)
        expected = [(0, b"kept"), (298, b"297"), (300, b"299"), (301, None)]
        messages: list[ck.Message] = consume("prices", 4)
        assert [(message.offset(), message.value()) for message in messages] == expected
        reader = kafka.KafkaConsumer("prices", bootstrap_servers=KAFKA, auto_offset_reset="earliest")
        assert [(record.offset, record.value) for record in [next(reader) for _ in expected]] == expected
        reader.close()
        assert run(f"kcat -b {KAFKA} -C -e -t prices -o 7 -f '%o '") == "298 300 301 "


def check_a_cluster_takes_the_setting_and_demands_keys() -> None:
    with cluster("proglog", *NODE_FLAGS) as nodes:
        leader = nodes.leader()
        follower = nodes.address(next(name for name in nodes.processes if name != leader), "grpc")
        create = f"proglog logs create prices --compact --server {follower} && echo created || true"
        wait_until("the leader knows the versions of all nodes", lambda: "created" in run(create))
        append = f"proglog --log prices append --server {follower} --output json"
        assert "key_required" in run(f"echo 1 | {append} 2>&1 || true")
        assert json.loads(run(f"echo 1 | {append} --key fig"))["first_offset"] == 0


def check_quix_streams() -> None:
    """Quix Streams pins its own confluent-kafka, so it has an environment of its own."""
    count = f"{ROOT}/target/quix/bin/python {ROOT}/tests/kafka/word_count.py {KAFKA}"
    with server(EAGER):
        assert run(f"{count} state fig pear fig fig") == "fig=3 pear=1\n"
        assert run(f"{count} state fig") == "fig=4\n"
        topics = run(f"proglog topics list --output json --server {GRPC}").splitlines()
        names = [json.loads(line)["name"] for line in topics]
        wait_for_compaction(next(name for name in names if name.startswith("changelog")), 2)
        assert run(f"{count} lost-state fig pear") == "fig=5 pear=2\n"
