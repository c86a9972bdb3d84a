"""Stock clients with `group.protocol=consumer` (KIP-848), alone and beside classic members."""

import os
import subprocess
import sys

import confluent_kafka as ck
from broker import (
    PLATFORMATIC,
    QUICK,
    ROOT,
    WAIT,
    admin_client,
    consumer,
    kill_leader,
    produce,
    result,
    server,
    take,
)
from confluent_kafka.admin import NewTopic
from members import Members
from nodes import cluster, wait_until
from programs import KAFKA, run

N_PARTITIONS = 6
NEW = {"group_protocol": "consumer", **QUICK}
NODE_FLAGS = ["--kafka-addr={kafka}", "--election-timeout=2s"]


def create(brokers: str, topic: str) -> None:
    admin = admin_client(bootstrap_servers=brokers)
    result(admin.create_topics([NewTopic(topic, N_PARTITIONS)]))


def fill(brokers: str, topic: str, n_records: int) -> int:
    """Appends to each partition, and returns their common end."""
    records = [{"value": b"v", "partition": number} for number in range(N_PARTITIONS)] * n_records
    return max(produce(topic, records, bootstrap_servers=brokers, enable_idempotence=True, **QUICK)) + 1


def expect_each_record_once(group: Members) -> None:
    group.settle()
    end = fill(group.brokers, group.topic, 3)
    partitions = [group.records[number] for number in range(N_PARTITIONS)]
    wait_until("all is consumed", lambda: all(len(records) >= end for records in partitions))
    offsets = [[offset for _, offset in records] for records in partitions]
    assert offsets == [list(range(end))] * N_PARTITIONS, f"NOT CONSUMED ONCE: {offsets}"


def change_and_change_back(assignor: str) -> None:
    classic = {"partition_assignment_strategy": assignor, "heartbeat_interval_ms": 200}
    create(KAFKA, assignor)
    admin = admin_client()
    with Members(KAFKA, assignor, N_PARTITIONS) as group:
        group.start("a", **classic)
        expect_each_record_once(group)
        for old, new, settings in ("a", "b", NEW), ("b", "c", classic):
            group.start(new, **settings)
            expect_each_record_once(group)
            group.stop(old)
            expect_each_record_once(group)
        wait_until("it is classic", lambda: result(admin.describe_consumer_groups([assignor])).type.name == "CLASSIC")
        expect_each_record_once(group)


def check_a_group_changes_its_protocol_one_member_at_a_time() -> None:
    with server():
        change_and_change_back("range")
        change_and_change_back("cooperative-sticky")


def check_neither_a_failover_nor_a_static_restart_moves_a_partition() -> None:
    with cluster("proglog", *NODE_FLAGS) as nodes, Members(nodes.all("kafka"), "orders", N_PARTITIONS) as group:
        create(group.brokers, group.topic)
        for name in "ab":
            group.start(name, group_instance_id=name, **NEW)
        expect_each_record_once(group)
        owners = dict(group.owners)
        group.revoked.clear()
        group.stop("b")
        kill_leader(nodes, NODE_FLAGS)
        group.start("b", group_instance_id="b", **NEW)
        expect_each_record_once(group)
        assert group.owners == owners and {owners[number] for number in group.revoked} == {"b"}, "a partition MOVED"


def check_a_pattern_finds_new_topics() -> None:
    with server(), consumer("readers", **NEW) as member:
        member.subscribe([r"^orders-\d"])
        for topic in "orders-1", "orders-2":
            for name in f"{topic}-other", topic:
                produce(name, [{"value": b"v"}])
            assert take(member, 1)[0].topic() == topic
        assert sorted(each.topic for each in member.assignment()) == ["orders-1", "orders-2"]


def check_platformatic_with_the_consumer_protocol() -> None:
    with server():
        run(f"{PLATFORMATIC} {KAFKA} consumerProtocol")


class Pipeline:
    """Three copiers, which are started again whenever they end, and the output that they have committed."""

    PROTOCOLS = {"a": "consumer", "b": "consumer", "c": "classic"}

    def __init__(self, brokers: str, reader: ck.Consumer) -> None:
        self.brokers, self.reader = brokers, reader
        self.workers: dict[str, subprocess.Popen[bytes]] = {}
        self.copied: list[list[int]] = [[] for _ in range(N_PARTITIONS)]
        self.end = 0
        reader.assign([ck.TopicPartition("output", number, 0) for number in range(N_PARTITIONS)])

    def step(self) -> set[str]:
        """Returns the workers that have committed something."""
        environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
        for name, protocol in self.PROTOCOLS.items():
            if name not in self.workers or self.workers[name].poll() is not None:
                copier = ROOT / "tests/system/kafka/group_copier.py"
                command = [sys.executable, "-B", copier, self.brokers, name, protocol]
                self.workers[name] = subprocess.Popen(command, env=environment)
        names = set()
        for record in self.reader.consume(100, 0.05):
            offset, name = record.value().decode().split()
            copied = self.copied[record.partition()]
            place = f"{name} has copied {offset} to {record.offset()} in partition {record.partition()}"
            assert int(offset) == len(copied), f"NOT COPIED ONCE: {place}, after {self.copied}"
            copied.append(int(offset))
            names.add(name)
        return names

    def drain(self) -> None:
        wait_until("all is copied", lambda: not self.step() and min(map(len, self.copied)) == self.end)

    def wait_until_busy(self, name: str) -> None:
        def is_busy() -> bool:
            if min(map(len, self.copied)) == self.end:
                self.end = fill(self.brokers, "input", 5)
            return name in self.step()

        self.drain()
        wait_until(f"{name} copies", is_busy)


def check_exactly_once_while_members_and_the_leader_are_killed() -> None:
    flags = [*NODE_FLAGS, "--group-session-timeout=3s"]
    with cluster("proglog", *flags) as nodes, consumer("r", bootstrap_servers=nodes.all("kafka"), **QUICK) as reader:
        for topic in "input", "output":
            create(nodes.all("kafka"), topic)
        # With committed offsets, no worker has to look up the start of a partition in the middle of a rebalance.
        with consumer("copiers", bootstrap_servers=nodes.all("kafka"), **QUICK) as outsider:
            starts = [ck.TopicPartition("input", number, 0) for number in range(N_PARTITIONS)]
            outsider.commit(offsets=starts, asynchronous=False)
        pipeline = Pipeline(nodes.all("kafka"), reader)
        try:
            for name in "acb":
                pipeline.wait_until_busy(name)
                pipeline.workers[name].kill()
            kill_leader(nodes, flags)
            pipeline.wait_until_busy("b")
            pipeline.drain()
        finally:
            for worker in pipeline.workers.values():
                worker.kill()
                worker.wait(WAIT)
        n_copies = len(run(f"proglog read --topic output --server {nodes.all('grpc')}").splitlines())
        assert n_copies == N_PARTITIONS * pipeline.end, "NOT COPIED ONCE"
