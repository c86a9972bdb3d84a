"""A stock client with a fetch session, while its topic is created again and its leader is killed."""

import contextlib

import kafka
from broker import NODE_FLAGS, admin_client, kill_leader, produce, result
from confluent_kafka.admin import NewTopic
from nodes import cluster, wait_until

N_PARTITIONS = 8


def continues_a_session(member: kafka.KafkaConsumer) -> bool:
    """Whether a broker has answered an incremental fetch. kafka-python has no public way to tell."""
    handlers = list(member._fetcher._session_handlers.values())
    return any(handler.next_metadata.epoch > 1 for handler in handlers)


def relay(member: kafka.KafkaConsumer, brokers: str, label: str) -> None:
    """Writes a record to each partition. The consumer has to get exactly those, and to go on in a session."""
    records = [{"value": f"{label} {number}", "partition": number} for number in range(N_PARTITIONS)]
    produce("orders", records, bootstrap_servers=brokers, enable_idempotence=True)
    seen: list[str] = []

    def has_all() -> bool:
        seen.extend(message.value.decode() for messages in member.poll(100).values() for message in messages)
        return len(seen) >= N_PARTITIONS and continues_a_session(member)

    wait_until(f"the records of {label} are consumed, and a session is in use", has_all)
    assert sorted(seen) == [record["value"] for record in records], seen


def check_a_fetch_session_misses_nothing() -> None:
    with cluster("proglog", *NODE_FLAGS) as nodes:
        brokers = nodes.all("kafka")
        admin = admin_client(bootstrap_servers=brokers)
        result(admin.create_topics([NewTopic("orders", N_PARTITIONS)]))
        options = {"bootstrap_servers": brokers, "auto_offset_reset": "earliest", "fetch_max_wait_ms": 100}
        with contextlib.closing(kafka.KafkaConsumer(**options)) as member:
            member.assign([kafka.TopicPartition("orders", number) for number in range(N_PARTITIONS)])
            for label in "the first fetch", "the session":
                relay(member, brokers, label)
            result(admin.delete_topics(["orders"]))
            result(admin.create_topics([NewTopic("orders", N_PARTITIONS)]))
            # The new topic ends before the consumer's offsets, so the consumer starts again.
            relay(member, brokers, "the new topic")
            for number in range(2):
                kill_leader(nodes, NODE_FLAGS)
                relay(member, brokers, f"failover {number}")
