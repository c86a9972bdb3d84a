"""What the checks share: a server with a listener for Kafka, and confluent-kafka's clients."""

import contextlib
import logging
import subprocess
from collections.abc import Callable
from pathlib import Path

import confluent_kafka as ck
import programs
from confluent_kafka.admin import AdminClient
from nodes import Nodes, cluster, wait_until
from programs import KAFKA

ROOT = Path(__file__).resolve().parents[3]
NODE_FLAGS = ["--kafka-addr={kafka}", "--election-timeout=600ms"]
WAIT = 60
WITH_NODE_MODULES = f"timeout {WAIT} env NODE_PATH={ROOT}/target/node/node_modules"
KAFKAJS = f"{WITH_NODE_MODULES} node {ROOT}/tests/system/kafka/kafkajs.cjs"
PLATFORMATIC = f"{WITH_NODE_MODULES} {ROOT}/target/node24/bin/node {ROOT}/tests/system/kafka/platformatic.cjs"
ISOLATION_LEVELS = ["read_committed", "read_uncommitted"]
# With these settings, a client of librdkafka doesn't pause for long when a server has gone or asks it to retry.
QUICK = {"reconnect_backoff_max_ms": 200, "retry_backoff_ms": 20, "retry_backoff_max_ms": 100}


def server(flags: str = "") -> contextlib.AbstractContextManager[subprocess.Popen[bytes]]:
    return programs.server(f"--kafka-addr {KAFKA} {flags}")


def on_one_server_and_three_nodes(check: Callable[[str], None]) -> None:
    """Calls `check` with the address of a standalone server, and then with that of a follower."""
    with server():
        check(KAFKA)
    with cluster("proglog", "--kafka-addr={kafka}", "--election-timeout=4s") as nodes:
        leader = nodes.leader()
        check(nodes.address(next(name for name in nodes.processes if name != leader), "kafka"))


def kill_leader(nodes: Nodes, flags: list[str]) -> None:
    """Starts the node again once another one leads."""
    leader = nodes.leader()
    nodes.stop(leader, 9)
    nodes.leader()
    nodes.start(leader, "proglog", *flags)


def settings(more: dict[str, object]) -> dict[str, object]:
    """Keyword arguments have `_` for `.`."""
    named = {name if name.endswith("_cb") else name.replace("_", "."): value for name, value in more.items()}
    return {"bootstrap.servers": KAFKA, "logger": logging.getLogger(), **named}


def admin_client(**more: object) -> AdminClient:
    return AdminClient(settings(more))


def consumer(group: str, **more: object) -> contextlib.closing[ck.Consumer]:
    return contextlib.closing(ck.Consumer(settings({"group_id": group, "auto_offset_reset": "earliest", **more})))


def transactional_producer(name: str, **more: object) -> ck.Producer:
    producer = ck.Producer(settings({"transactional_id": name, **QUICK, **more}))
    # Without this request, librdkafka looks for the coordinator only after half a second.
    producer.list_topics(timeout=WAIT)
    producer.init_transactions(WAIT)
    return producer


def produce(topic: str, records: list[dict[str, object]], **more: object) -> list[int]:
    """Returns the offsets, or raises the first error."""
    producer, reports = ck.Producer(settings(more)), []
    for record in records:
        producer.produce(topic, **record, on_delivery=lambda error, message: reports.append((error, message.offset())))
    assert producer.flush(WAIT) == 0
    for error, _ in reports:
        if error:
            raise ck.KafkaException(error)
    return [offset for _, offset in reports]


def take(member: ck.Consumer, count: int) -> list[ck.Message]:
    messages: list[ck.Message] = []

    def has_all() -> bool:
        for message in member.consume(count - len(messages), 0.1):
            if message.error():
                raise ck.KafkaException(message.error())
            messages.append(message)
        return len(messages) == count

    wait_until(f"{count} records are consumed", has_all)
    return messages


def consume(topic: str, count: int, group: str = "readers", **more: object) -> list[ck.Message]:
    with consumer(group, **more) as member:
        member.subscribe([topic])
        return take(member, count)


def result(futures: dict[object, object]) -> object:
    """The result of an admin call about one thing."""
    (future,) = futures.values()
    return future.result(WAIT)


def expect_error(name: str, call: Callable[[], object], words: str = "") -> None:
    try:
        call()
    except ck.KafkaException as exception:
        error = exception.args[0]
        assert (error.name(), words in error.str()) == (name, True), error
    else:
        raise AssertionError(f"no {name}")
