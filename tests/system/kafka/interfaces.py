"""A partition is a plain log: the command line, HTTP, gRPC and backups see what Kafka's clients see."""

import base64
import json
import os
import random
import time
from pathlib import Path

import confluent_kafka as ck
from broker import consume, consumer, expect_error, produce, server, take
from programs import GRPC, HTTP, KAFKA, get, run

TO = f"--server {GRPC}"
NULL_HEADER = {"name": "a", "value": None}


def check_a_real_log_file_survives_both_ways() -> None:
    path = min(Path(os.environ["PROGLOG_SAMPLE_DIR"]).glob("*.log"))
    # kcat skips empty lines, and ends the last line.
    sample = Path("sample")
    sample.write_bytes(b"".join(line + b"\n" for line in path.read_bytes().split(b"\n") if line))
    assert sample.stat().st_size > 0, "the sample is empty"
    with server():
        run(f"kcat -b {KAFKA} -P -t in <{sample}")
        run(f"proglog -d data --log in read | cmp - {sample}")
        run(f"proglog logs create out {TO}; proglog --log out append {TO} <{sample}")
        run(f"kcat -b {KAFKA} -C -t out -e | cmp - {sample}")


def check_nulls_and_times_survive_every_interface() -> None:
    now = int(time.time() * 1000)
    records = [
        {"key": b"k", "value": None, "timestamp": now, "headers": [("a", None), ("b", b"")]},
        {"key": None, "value": b"", "timestamp": now - 1000, "headers": None},
    ]
    with server():
        produce("in", records)
        printed = run("proglog -d data --log in read --format json")
        first, second = map(json.loads, printed.splitlines())
        assert (first["value"], first["headers"][0], second["created_ms"]) == (None, NULL_HEADER, now - 1000), printed
        assert run(f"proglog --log in read --format json {TO}") == printed
        served = list(map(json.loads, get("/v1/logs/in/records?offset=0").splitlines()))
        assert served == [first, second], served
        run(f"proglog logs create grpc {TO}; proglog --log grpc append --format json {TO}", printed)
        post = f"curl -fsS {HTTP}/v1/logs/http/records -H 'Content-Type: application/x-ndjson' --data-binary @-"
        run(f"proglog logs create http {TO}; {post}", printed)
        run(f"proglog backup copy {TO}")
    run("rm -r data; mv copy data; proglog -d data promote --yes")
    with server():
        for topic in "in", "grpc", "http":
            messages = consume(topic, 2)
            seen = [(m.key(), m.value(), m.timestamp()[1], m.headers()) for m in messages]
            assert seen == [tuple(record.values()) for record in records], (topic, seen)


def check_offsets_are_cursors() -> None:
    with server("--kafka-partitions 2"):
        produce("orders", [{"value": b"%d" % number, "partition": 1} for number in range(10)])
        consume("orders", 4, "mailer")
        assert 'proglog_cursor_lag_records{log="orders~1",cursor="mailer"} 6.0' in get("/metrics")
        assert run(f"proglog --log orders~1 read --cursor mailer --count 2 {TO}") == "4\n5\n"
        assert consume("orders", 1, "mailer")[0].value() == b"6"
        assert 'protocol="kafka",method="Produce"' in get("/metrics")


def check_a_group_survives_a_restart_without_redelivery() -> None:
    run("proglog -d data logs create orders")
    assignments = []
    with consumer("mailer", enable_auto_commit=False) as member:
        member.subscribe(["orders"], on_assign=lambda _, partitions: assignments.append(partitions))
        with server() as process:
            produce("orders", [{"value": b"first"}])
            assert take(member, 1)[0].value() == b"first"
            process.kill()
        with server():
            produce("orders", [{"value": b"second"}])
            assert take(member, 1)[0].value() == b"second"
            assert [partition.offset for partition in member.commit(asynchronous=False)] == [2]
            assert len([partitions for partitions in assignments if partitions]) == 1
            member.close()


def check_damage_is_an_error_and_repair_leaves_a_gap() -> None:
    run("proglog -d data logs create orders --segment-bytes 4KiB")
    run("seq -f r%0100.0f 99 | proglog -d data --log orders append")
    (store,) = [path for path in Path("data").rglob("*.store") if b"r%0100d" % 3 in path.read_bytes()]
    store.write_bytes(store.read_bytes().replace(b"r%0100d" % 3, b"X%0100d" % 3))
    with server(), consumer("first") as member:
        member.assign([ck.TopicPartition("orders", 0, 0)])
        assert [message.offset() for message in take(member, 2)] == [0, 1]
        expect_error("INVALID_MSG", lambda: take(member, 1))
    run("proglog -d data --log orders repair --yes --accept-loss")
    with server():
        assert [message.offset() for message in consume("orders", 98, "second")] == [0, 1, *range(3, 99)]


def check_keys_go_where_librdkafka_puts_them() -> None:
    generator = random.Random(1)
    keys = [generator.randbytes(generator.randint(1, 40)) for _ in range(10_000)]
    lines = "".join(json.dumps({"key": {"value": base64.b64encode(key).decode()}, "text": ""}) + "\n" for key in keys)

    def partitions(topic: str) -> list[tuple[str, int]]:
        records = map(json.loads, run(f"proglog read --topic {topic} --format json {TO}").splitlines())
        return sorted((json.dumps(record["key"]), record["partition"]) for record in records)

    with server():
        for ours, theirs in ("murmur2", "murmur2_random"), ("crc32", "consistent_random"), ("fnv1a", "fnv1a_random"):
            run(f"for t in {ours} {theirs}; do proglog topics create $t --partitions 13 {TO}; done")
            produce(theirs, [{"key": key, "value": b""} for key in keys], partitioner=theirs)
            run(f"proglog append --topic {ours} --partitioner {ours} --format json {TO}", lines)
            assert len(partitions(ours)) == len(keys) and partitions(ours) == partitions(theirs), ours
        run(f"proglog append --topic murmur2_random -K : {TO}", "a:b\n")
        said = run(f"! proglog append --topic consistent_random -K : {TO} 2>&1", "a:b\n")
        assert "--partitioner crc32" in said, said


def check_the_server_warns_of_a_producer_whose_times_are_beyond_the_retention() -> None:
    with server("--retain-age 7d"):
        produce("fresh", [{"value": b"a"}])
        produce("stale", [{"value": b"a", "timestamp": 1_600_000_000_000}])
    (warning,) = [line for line in Path("served").read_text().splitlines() if "older than the retention" in line]
    assert "stale" in warning, warning
