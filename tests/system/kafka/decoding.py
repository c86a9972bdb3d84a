"""`read --decode` returns what confluent-kafka's deserializers do, and docs/decoding.md runs as printed."""

import base64
import json
import re
from datetime import date, datetime, time
from decimal import Decimal
from pathlib import Path
from uuid import UUID

import karapace
import serializers
from broker import ROOT, produce, server
from confluent_kafka.schema_registry import SchemaRegistryClient
from programs import GRPC, HTTP, KAFKA, get, run

# How the text that we print becomes each type that a deserializer returns.
PARSERS = {bytes: base64.b64decode, Decimal: Decimal, UUID: UUID}
PARSERS |= {kind: kind.fromisoformat for kind in (date, time, datetime)}


def assert_same(ours: object, theirs: object) -> None:
    if isinstance(theirs, dict):
        assert ours.keys() == theirs.keys(), (ours, theirs)
        assert_same([ours[name] for name in theirs], list(theirs.values()))
    elif isinstance(theirs, list):
        for pair in zip(ours, theirs, strict=True):
            assert_same(*pair)
    elif parse := PARSERS.get(type(theirs)):
        assert isinstance(ours, str) and parse(ours) == theirs, (ours, theirs)
    else:
        assert (type(ours), ours) == (type(theirs), theirs)


def parsed(lines: str) -> list:
    return [json.loads(line) for line in lines.splitlines()]


def assert_decodes(flags: str, expected: dict[str, list]) -> None:
    for topic, records in expected.items():
        template = """--format '{"key":%k,"value":%v}'""" if topic == "orders" else ""
        # A note would be no JSON.
        assert_same(parsed(run(f"proglog read --topic {topic} --decode {template} {flags} 2>&1")), records)


def run_guide(heading: str, registry: str = "") -> None:
    """Runs the commands of a section, with the addresses of this check, and compares the output that it shows."""
    section = (ROOT / "docs/decoding.md").read_text().split(f"# {heading}\n")[1].split("\n#")[0]
    section = section.replace("kafka-1:9092", KAFKA).replace("localhost:8080", HTTP)
    section = section.replace("http://registry:8081", registry)
    blocks = re.findall(
        r"^    (\$ )?((?:proglog|curl) (?:.*\\\n)*.*)\n((?:    (?!\$|proglog|curl).*\n)*)", section, re.M
    )
    assert blocks, heading
    for prompt, command, shown in blocks:
        printed = run(command)
        assert printed and (not prompt or printed == re.sub(r"(?m)^    ", "", shown)), (command, printed)


def check_decoding_equals_the_deserializers_with_nothing_running() -> None:
    with server():
        with karapace.registry() as (url, paths):
            client = SchemaRegistryClient({"url": url})
            topics = [serializers.orders, serializers.shipments, serializers.payments, serializers.reviews]
            expected = {write.__name__: write(client) for write in topics}
            client.delete_version("shipments-value", 1)
            client.delete_subject("reviews-value")
            for topic in expected:
                paths.clear()
                assert_decodes(f"--server {GRPC} --schema-registry {url}", {topic: expected[topic]})
                of_schemas = [path for path in paths if path != "/contexts"]
                assert of_schemas and len(of_schemas) == len(set(of_schemas)), paths
            refund = serializers.message_classes("string note = 9;")("Refund")(order_id=4711)
            produce("refunds", [{"value": refund.SerializeToString()}])
            run_guide("Search a copy of your Kafka")
            run_guide("Other sources of schemas", url)
        assert_decodes(f"--server {GRPC}", expected)
        for topic in "shipments", "payments", "reviews":
            records = parsed(get(f"/v1/topics/{topic}/records?decode=true"))
            assert_same([record["decoded"]["value"] for record in records], expected[topic])
        run_guide("Decode on a server")
    Path("data").rename("gone")
    assert_decodes("--dir copy", expected)
    run_guide("Query with DuckDB")
    assert run("proglog -d copy read --topic refunds --schema payment.desc --message Refund") == '{"order_id":"4711"}\n'
