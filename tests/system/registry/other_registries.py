"""The topics of other registries are moved in, changed and compacted, and are then read by Karapace.

Karapace's topic is a recording. Neither Confluent's registry nor Redpanda runs here: their topics have the same
history, rewritten with the keys and the additional records that those write. Karapace reads the results only if
PROGLOG_KARAPACE is set, as tests/system/kafka/karapace.py explains. This registry reads them in any case.
"""

import json
import shutil
from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote

import broker
import karapace
import serializers
from api import call, ok, register, server
from clients import Orders, new_client
from nodes import wait_until
from programs import GRPC, HTTP, KAFKA, run

from decoding import parsed

# A key and a value, which is `None` in a delete marker.
Record = tuple[dict, dict | None]
# The id of each version of each subject.
Ids = dict[str, dict[int, int]]

RECORDED_IDS: Ids = {
    "address": {1: 3},
    "orders-key": {1: 1},
    "orders-value": {1: 2},
    "payments-value": {1: 7, 2: 8},
    "shipments-value": {2: 5},
    "shop/money.proto": {1: 6},
}


def of_karapace() -> list[Record]:
    lines = parsed((karapace.RECORDING / "schemas.jsonl").read_text())
    level = {"keytype": "CONFIG", "subject": "orders-value", "magic": 0}, {"compatibilityLevel": "FULL"}
    return [(json.loads(line["key"]), json.loads(line["text"])) for line in lines] + [level]


def of_confluent() -> list[Record]:
    """Early versions put `keytype` last. The registry finds the topic's end by writing a NOOP."""
    noop = {"keytype": "NOOP", "magic": 0}, None
    mode = {"keytype": "MODE", "subject": None, "magic": 0}, {"mode": "READWRITE"}
    records = [noop, mode]
    for key, value in of_karapace():
        keytype = key.pop("keytype")
        records.append((key | {"keytype": keytype}, value))
    return [*records, noop]


def of_redpanda() -> list[Record]:
    """Each key has the offset that its writer has expected. The last writer came too late, so its record is void."""
    records = [(key | {"seq": offset, "node": 0}, value) for offset, (key, value) in enumerate(of_karapace())]
    key, value = next(record for record in records if record[0]["subject"] == "orders-key")
    return [*records, (key | {"node": 1}, value | {"id": 99, "schema": '"int"'})]


def move_in(records: list[Record]) -> None:
    """Leaves a copy of another broker's `_schemas` in the directory `data`."""

    def compact(value: dict) -> str:
        return json.dumps(value, separators=(",", ":"))

    lines = [{"key": compact(key)} | ({"text": compact(value)} if value else {"value": None}) for key, value in records]
    with broker.server():
        run(f"proglog topics create _schemas --compact --server {GRPC}")
        run(f"proglog append --topic _schemas --format json --server {GRPC}", "\n".join(map(json.dumps, lines)))
        run(f"proglog backup moved --kafka {KAFKA} --final")
    shutil.rmtree("data")
    Path("moved").rename("data")


def versions_at(address: str) -> dict[str, dict[int, dict]]:
    found = {}
    for subject in ok("GET", "/subjects", address=address):
        path = f"/subjects/{quote(subject, safe='')}/versions"
        found[subject] = {it: ok("GET", f"{path}/{it}", address=address) for it in ok("GET", path, address=address)}
    return found


def assert_ids(address: str, expected: Ids) -> None:
    found = {name: {number: it["id"] for number, it in each.items()} for name, each in versions_at(address).items()}
    assert found == expected, (found, expected)


def change() -> Ids:
    """Makes a change of each kind, and returns what the registry should have afterwards."""
    for path in "orders-key", "orders-key?permanent=true", "reviews-value?permanent=true":
        ok("DELETE", f"/subjects/{path}")
    ok("DELETE", "/subjects/shipments-value/versions/1?permanent=true")
    ok("DELETE", "/subjects/payments-value/versions/1")
    ok("DELETE", "/config/orders-value")
    ok("PUT", "/config/address", {"compatibility": "FORWARD"})

    expected = {subject: ids for subject, ids in RECORDED_IDS.items() if subject != "orders-key"}
    expected["payments-value"] = {2: 8}
    expected["reviews-value"] = {1: register("reviews-value", '{"type": "object"}', "JSON")}
    shorter = json.dumps(serializers.avro_record("Order", id="long"))
    expected["orders-value"] = {1: 2, 2: register("orders-value", shorter)}
    for topic in Orders("new", "AVRO"), Orders("new", "PROTOBUF"):
        expected[f"{topic.topic}-value"] = {1: int.from_bytes(topic.write_in_python()[1:5])}
        expected[topic.name] = {1: ok("GET", f"/subjects/{topic.name}/versions/1")["id"]}
    return expected


def assert_changed(address: str, expected: Ids) -> None:
    assert_ids(address, expected)
    assert ok("GET", "/config/address", address=address)["compatibilityLevel"] == "FORWARD"
    assert ok("GET", "/config/orders-value?defaultToGlobal=true", address=address)["compatibilityLevel"] == "BACKWARD"
    # A soft deletion keeps a schema for the records that have its id, and a permanent one doesn't.
    assert "message Payment" in ok("GET", "/schemas/ids/7", address=address)["schema"]
    for deleted in 1, 4, 9, 10, 99:
        assert call("GET", f"/schemas/ids/{deleted}", address=address)[0] == 404, deleted
    found = versions_at(address)
    assert "string city = 1" in found["new_address.proto"][1]["schema"]
    assert [it["subject"] for it in found["new-protobuf-value"][1]["references"]] == ["new_address.proto"]
    assert [it["name"] for it in json.loads(found["new-avro-value"][1]["schema"])["fields"]] == ["id", "to"]


def purge_delete_markers() -> None:
    def is_purged() -> bool:
        run("proglog -d data pack")
        records = parsed(run("proglog -d data read --topic _schemas --format json"))
        return all("text" in record for record in records)

    run("proglog -d data topics set _schemas --retain-deletes 1s --yes")
    wait_until("compaction has removed the delete markers", is_purged, pause_seconds=0.5)


def move_in_and_out(source: Callable[[], list[Record]]) -> None:
    move_in(source())
    with server():
        assert_ids(HTTP, RECORDED_IDS)
        assert ok("GET", "/config/orders-value")["compatibilityLevel"] == "FULL"
        # The producers find their schemas, although the old registry has reprinted them.
        serializers.orders(new_client(), conf={})
        serializers.payments(new_client(), conf={})
        assert_ids(HTTP, RECORDED_IDS)
        expected = change()
        assert_changed(HTTP, expected)

    purge_delete_markers()
    with server():
        assert_changed(HTTP, expected)
    if karapace.PYTHON:
        with broker.server(), karapace.running():
            assert_changed(karapace.ADDRESS, expected)
            added = ok("POST", "/subjects/added/versions", {"schema": '"double"'}, karapace.ADDRESS)["id"]
            assert all(added not in ids.values() for ids in expected.values()), added
        with server():
            assert_changed(HTTP, expected | {"added": {1: added}})
    shutil.rmtree("data")


def check_topics_of_other_registries_move_in_and_out() -> None:
    for source in of_karapace, of_confluent, of_redpanda:
        move_in_and_out(source)
        print(f"the topic {source.__name__.replace('_', ' ')} was read by {'both' if karapace.PYTHON else 'proglog'}")
