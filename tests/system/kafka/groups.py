"""`proglog groups` beside stock consumers and a stock admin client."""

import json
import re
from pathlib import Path

import confluent_kafka as ck
from broker import ROOT, admin_client, consume, consumer, produce, result, server, take
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec
from nodes import wait_until
from programs import GRPC, background, run

RECORDS = [40, 30, 20, 10]


def describe() -> dict[str, object]:
    return json.loads(run(f"proglog groups describe mailer --output json --server {GRPC}"))


def lags(admin: AdminClient) -> list[int]:
    """The lag of each partition, from the committed offsets and the two ends, as Kafka's tools compute it."""
    asked = [ck.TopicPartition("orders", number) for number in range(len(RECORDS))]
    committed = result(admin.list_consumer_group_offsets([ck.ConsumerGroupTopicPartitions("mailer", asked)]))
    offsets = {each.partition: each.offset for each in committed.topic_partitions}

    def end(partition: ck.TopicPartition, spec: OffsetSpec) -> int:
        return result(admin.list_offsets({partition: spec})).offset

    return [end(each, OffsetSpec.latest()) - max(offsets[each.partition], end(each, OffsetSpec.earliest()))
            for each in asked]  # fmt: skip


def compare_with_an_admin_client(protocol: str, **more: object) -> None:
    with server():
        admin = admin_client()
        result(admin.create_topics([NewTopic("orders", len(RECORDS), config={"segment.bytes": "4096"})]))
        records = [{"value": b"x" * 1000, "partition": at} for at, count in enumerate(RECORDS) for _ in range(count)]
        produce("orders", records, batch_num_messages=1)
        options = {"enable_auto_commit": False, "group_protocol": protocol, **more}
        with consumer("mailer", **options) as first, consumer("mailer", group_instance_id="b", **options) as second:
            for member in first, second:
                member.subscribe(["orders"])

            def has_two_partitions(member: ck.Consumer) -> bool:
                member.poll(0.05)
                return len(member.assignment()) == 2

            wait_until("both members have partitions", lambda: has_two_partitions(first) & has_two_partitions(second))
            offsets = [ck.TopicPartition("orders", *each) for each in [(0, 5), (1, 12), (3, 10)]]
            first.commit(offsets=offsets, asynchronous=False)
            assert [each["lag"] for each in describe()["partitions"]] == lags(admin) == [35, 18, 20, 0]

            result(admin.delete_records([ck.TopicPartition("orders", 0, 20)]))
            group = describe()
            assert [each["lag"] for each in group["partitions"]] == lags(admin)
            assert group["lag"] == sum(lags(admin)) < 73
            assert [each["behind_retention"] for each in group["partitions"]] == [True, False, False, False]
            assert [each["protocol"] for each in group["assignments"]] == [protocol] * 2
            assert [each.type.name.lower() for each in admin.list_consumer_groups().result().valid] == [protocol]
            ours = {
                (each["member"], each["instance"]): each["topics"][0]["partitions"] for each in group["assignments"]
            }
            assert ours == {
                (each.member_id, each.group_instance_id): sorted(p.partition for p in each.assignment.topic_partitions)
                for each in result(admin.describe_consumer_groups(["mailer"])).members
            }


def check_lag_and_members_are_those_of_an_admin_client() -> None:
    compare_with_an_admin_client("classic", heartbeat_interval_ms=100)


def check_lag_and_members_with_the_consumer_protocol() -> None:
    compare_with_an_admin_client("consumer")


def check_a_consumer_continues_where_its_group_was_reset() -> None:
    reset = f"proglog groups reset mailer --topic orders --to start --yes --server {GRPC}"
    with server():
        produce("orders", [{"value": b"v"}] * 3)
        for protocol in "classic", "consumer", "classic":
            with consumer("mailer", group_protocol=protocol) as member:
                member.subscribe(["orders"])
                assert [message.offset() for message in take(member, 3)] == [0, 1, 2]
                assert "has 1 member" in run(f"! {reset} 2>&1")
            wait_until("it has left", lambda: not describe()["assignments"])
            assert describe()["lag"] == 0
            run(reset)


def check_manual_of_groups() -> None:
    """Runs the commands of the manual's section on the directory of a server that runs."""
    section = (ROOT / "docs/topics.md").read_text().split("## Consumer groups\n")[1].split("\n## ")[0]
    commands = re.findall(r"^    (?:\$ )?(proglog .*)", section, re.M)
    with server("--kafka-partitions 3"):
        for topic in "orders", "returns":
            produce(topic, [{"value": b"v", "partition": 2}] * 3)
            consume(topic, 3, "mailer")
        (following,) = (command for command in commands if "--follow" in command)
        Path("send").write_text("#!/bin/sh\ncat >>sent\n")
        Path("send").chmod(0o755)
        Path("sent").touch()
        produce("orders", [{"value": b"unread", "partition": 0}])
        with background(f"env PROGLOG_DIR=data {following}"):
            wait_until("the command gets the record", lambda: "unread" in Path("sent").read_text())
        printed = [run(f"{command} --dir data") for command in commands if command != following]
        assert printed[-1] == "deleted group mailer (directory data)\n", printed
