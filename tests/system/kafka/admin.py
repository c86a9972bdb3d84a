"""Managing topics and groups, and what is rejected."""

import contextlib
import json
import time
import warnings
from collections.abc import Callable

import confluent_kafka as ck
import kafka
from broker import (
    WAIT,
    admin_client,
    consume,
    expect_error,
    on_one_server_and_three_nodes,
    produce,
    result,
    server,
    transactional_producer,
)
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic
from programs import GRPC, KAFKA, run


def check_topics_grow_and_lose_old_records() -> None:
    with server():
        admin = admin_client()
        config = {"retention.ms": "86400000", "segment.bytes": "4096"}
        result(admin.create_topics([NewTopic("orders", 2, config=config)]))
        result(admin.create_partitions([NewPartitions("orders", 3)]))
        expect_error("INVALID_PARTITIONS", lambda: result(admin.create_partitions([NewPartitions("orders", 2)])))
        described = result(admin.describe_configs([ConfigResource("topic", "orders")]))
        assert {name: described[name].value for name in config} == config
        assert run(f"proglog logs list --server {GRPC} | grep -o '^orders[^ ]*'") == "orders\norders~1\norders~2\n"
        produce("orders", [{"value": b"x" * 1000, "partition": 2}] * 50, batch_num_messages=1)
        lowest = result(admin.delete_records([ck.TopicPartition("orders", 2, 30)])).low_watermark
        info = json.loads(run(f"proglog --log orders~2 info --output json --server {GRPC}"))
        assert lowest == info["lowest_offset"] == 30, (lowest, info)
        assert consume("orders", 1, "mailer")[0].offset() == lowest
        groups = lambda: [group.group_id for group in admin.list_consumer_groups().result(WAIT).valid]  # noqa: E731
        assert groups() == ["mailer"]
        result(admin.delete_consumer_groups(["mailer"]))
        assert groups() == []


def change_settings(address: str) -> None:
    def change(name: str, value: str | None) -> None:
        operation = AlterConfigOpType.DELETE if value is None else AlterConfigOpType.SET
        entries = [ConfigEntry(name, value, incremental_operation=operation)]
        result(admin.incremental_alter_configs([ConfigResource("topic", "orders", incremental_configs=entries)]))

    def own_settings() -> dict[str, str]:
        described = result(admin.describe_configs([ConfigResource("topic", "orders")]))
        return {name: entry.value for name, entry in described.items() if not entry.is_default}

    admin = admin_client(bootstrap_servers=address)
    result(admin.create_topics([NewTopic("orders", 2)]))
    change("retention.ms", "86400000")
    change("retention.bytes", "1000000")
    assert own_settings() == {"retention.ms": "86400000", "retention.bytes": "1000000"}
    change("retention.ms", None)
    expect_error("INVALID_CONFIG", lambda: change("cleanup.policy", "shred"), "cleanup.policy")
    assert own_settings() == {"retention.bytes": "1000000"}
    # AlterConfigs is deprecated, but older tools have nothing else.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        result(admin.alter_configs([ConfigResource("topic", "orders", {"retention.ms": "3600000"})]))
    assert own_settings() == {"retention.ms": "3600000"}


def delete_an_offset(address: str) -> None:
    admin = admin_client(bootstrap_servers=address)
    result(admin.create_topics([NewTopic("mails", 2)]))
    offsets = [ck.TopicPartition("mails", index, 0) for index in (0, 1)]
    result(admin.alter_consumer_group_offsets([ck.ConsumerGroupTopicPartitions("mailer", offsets)]))
    # confluent-kafka has no call for OffsetDelete.
    with contextlib.closing(kafka.KafkaAdminClient(bootstrap_servers=address)) as other:
        other.delete_group_offsets("mailer", [kafka.TopicPartition("mails", 0)])
    left = result(admin.list_consumer_group_offsets([ck.ConsumerGroupTopicPartitions("mailer")]))
    assert [offset.partition for offset in left.topic_partitions] == [1]


def check_settings_and_offsets_can_be_changed() -> None:
    def check(address: str) -> None:
        change_settings(address)
        delete_an_offset(address)

    on_one_server_and_three_nodes(check)


def check_a_creation_leaves_no_logs_and_deletes_none() -> None:
    def create(n_partitions: int) -> Callable[[], object]:
        return lambda: result(admin.create_topics([NewTopic("orders", n_partitions)]))

    def logs() -> list[str]:
        return run(f"proglog logs list --server {GRPC} | grep -o '^orders[^ ]*' || true").split()

    with server("--max-logs 5"):
        admin = admin_client()
        expect_error("POLICY_VIOLATION", create(6), "--max-logs")
        assert logs() == []
        # A hole at partition 0.
        run(f"proglog logs create orders~1 --server {GRPC} && proglog logs create orders~2 --server {GRPC}")
        assert "Leader not available" in run(f"kcat -b {KAFKA} -L -t orders")
        expect_error("INVALID_PARTITIONS", create(3), "missing partition 0")
        assert logs() == ["orders~1", "orders~2"]
        run(f"proglog logs create orders --server {GRPC}")
        assert "with 3 partitions" in run(f"kcat -b {KAFKA} -L -t orders")
        run(f"proglog logs delete orders~0 --yes --server {GRPC}")
        result(admin.delete_topics(["orders"]))
        assert logs() == []


def check_what_is_unsupported_fails_at_once() -> None:
    def create(*arguments: object, **config: str) -> Callable[[], object]:
        return lambda: result(admin.create_topics([NewTopic(*arguments, config=config)]))

    with server("--max-record-bytes 1000 --no-kafka-auto-create --max-timestamp-ahead 1h"):
        admin = admin_client()
        # The default of --transaction-max-timeout is an hour.
        transactional_producer("one", transaction_timeout_ms=3_600_000)
        too_long = {"transaction_timeout_ms": 3_600_001}
        expect_error("INVALID_TRANSACTION_TIMEOUT", lambda: transactional_producer("one", **too_long))
        expect_error("INVALID_CONFIG", create("a", 1, **{"cleanup.policy": "shred"}), "use delete, compact or both")
        expect_error("INVALID_CONFIG", create("a", 1, **{"flush.us": "1"}), "flush.us")
        expect_error("INVALID_REPLICATION_FACTOR", create("a", 1, 3))
        expect_error("TOPIC_EXCEPTION", create("a~1", 1))
        assert "Unknown topic" in run(f"kcat -b {KAFKA} -L -t a")
        create("a", 1, 1)()
        expect_error("MSG_SIZE_TOO_LARGE", lambda: produce("a", [{"value": b"x" * 1001}]))
        tomorrow = int(time.time() + 86_400) * 1000
        expect_error("INVALID_TIMESTAMP", lambda: produce("a", [{"value": b"x", "timestamp": tomorrow}]))
        scram = "-X security.protocol=sasl_plaintext -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=a"
        assert "PLAIN,OAUTHBEARER" in run(f"! kcat -b {KAFKA} -L -m 4 {scram} -X sasl.password=b 2>&1")
        assert produce("a", [{"value": b"x"}]) == [0]
