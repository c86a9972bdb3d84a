"""Avro records in the console: shown and searched as JSON, and sent and saved as their bytes."""

import json
import urllib.request
from pathlib import Path

from browser import CONSOLE, PHONE, binary, create_topic, exported, look, opened, press, produce, search, values, visit
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from playwright.sync_api import expect
from programs import HTTP, KAFKA, run, server

MARKUP = "<img src=x onerror=alert(1)>"
SUBJECT = "<script>alert(2)</script>"
FIELDS = {"id": "long", "<b>note</b>": "string", "utc_offset": "float"}
ORDER = {"type": "record", "name": "Order", "fields": [{"name": name, "type": kind} for name, kind in FIELDS.items()]}
LARGEST = f'Order {{"id":{2**63 - 1},"<b>note</b>":"{MARKUP}","utc_offset":1.5}}'
ORDER_4711 = 'Order {"id":4711,"<b>note</b>":"plain","utc_offset":1.5}'


def register(subject: str, schema_id: int, schema: object, kind: str = "AVRO") -> None:
    key = {"keytype": "SCHEMA", "subject": subject, "version": 3, "magic": 1}
    text = json.dumps(schema) if kind == "AVRO" else schema
    value = {"subject": subject, "version": 3, "id": schema_id, "schemaType": kind, "schema": text}
    produce("_schemas", 0, [{"key": json.dumps(key), "text": json.dumps(value)}])


def string(text: str) -> bytes:
    return bytes([2 * len(text)]) + text.encode()


def fill() -> None:
    for topic in "_schemas", "orders", "copy":
        create_topic(topic, 1)
    register("orders-value", 1, ORDER)
    register(SUBJECT, 2, "string")
    records = [{"text": "no id"}, binary(b"\0\0\0\0\x09?")]
    for key, number, note in ("order-7", b"\xce\x49", "plain"), ("<i>k</i>", b"\xfe" + b"\xff" * 8 + b"\1", MARKUP):
        value = b"\0\0\0\0\1" + number + string(note) + b"\0\0\xc0\x3f"
        records.append({"key": binary(b"\0\0\0\0\2" + string(key)), **binary(value)})
    produce("orders", 0, records)


def check_records_with_a_schema_are_shown_and_searched_as_json() -> None:
    with server():
        fill()
        with visit(f"{CONSOLE}#/topics/orders", viewport={"width": 1200, "height": 900}) as page:
            expect(values(page)).to_have_text([LARGEST, ORDER_4711, "hex:00 00 00 00 09 3f", "no id"])
            details = opened(page, 0)
            expect(details.locator("pre")).to_contain_text(f'"id": {2**63 - 1},')
            expect(details).to_contain_text("orders-value, version 3 (Avro, id 1)")
            expect(details).to_contain_text(f"{SUBJECT}, version 3")
            press(page, "Show bytes")
            expect(details.locator("pre.hex")).to_contain_text("00 00 00 00 01 fe ff")
            expect(opened(page, 2)).to_contain_text("Not decoded: schema 9 isn't in the topic _schemas")
            expect(page.locator(".record :is(img, b, i, script)")).to_have_count(0)
            look(page, "decoded")
            search(page, key='"<i>k</i>"')
            expect(values(page)).to_have_text([LARGEST])
            page.get_by_label("Contains", exact=True).check()
            search(page, key="der-7")
            expect(values(page)).to_have_text([ORDER_4711])
            search(page, value='"id": 4711')
            expect(values(page)).to_have_text([ORDER_4711])
            expect(page.locator("mark")).to_have_text('"id":4711')
            with page.expect_download() as saved:
                press(page, "Download as JSON lines")
            assert [json.loads(Path(saved.value.path()).read_text())] == exported(
                "orders", "--offset -2 --decode --grep '\"id\":4711'"
            )
        with visit(f"{CONSOLE}#/topics/orders", **PHONE) as page:
            opened(page, 0)
            look(page, "decoded-phone")


def check_a_decoded_record_is_sent_again_as_its_bytes() -> None:
    with server():
        fill()
        with visit(f"{CONSOLE}#/topics/orders") as page:
            details = opened(page, 0)
            press(page, "Send again")
            page.locator("dialog [name=topic]").select_option("copy")
            press(page, "Send")
            expect(details.locator(".good")).to_be_visible()
        original, (copy,) = exported("orders")[-1], exported("copy")
        assert (copy["key"], copy["value"]) == (original["key"], original["value"])


def check_events_show_their_types_and_a_search_counts_what_it_could_not_decode() -> None:
    day = {"name": "day", "type": {"type": "int", "connect.name": "io.debezium.time.Date"}}
    payment = 'syntax = "proto3"; message Payment { Method method = 1; enum Method { CASH = 0; } }'
    with server():
        for topic in "_schemas", "events":
            create_topic(topic, 1)
        register("a", 1, [{"type": "record", "name": f"shop.{it}", "fields": [day]} for it in ("Placed", "Cancelled")])
        register("b", 2, payment, "PROTOBUF")
        produce("events", 0, [binary(b"\0\0\0\0" + it) for it in (b"\x09?", b"\x09!", b"\2\0", b"\1\2\2")])
        with visit(f"{CONSOLE}#/topics/events") as page:
            expect(values(page).first).to_have_text('Cancelled {"day":"1970-01-02"}')
            expect(opened(page, 0)).to_contain_text("shop.Cancelled")
            search(page, value="CASH")
            expect(values(page)).to_have_text(['Payment {"method":"CASH"}'])
            look(page, "undecoded")
            search(page, value="4711")
            expect(values(page)).to_have_count(0)
            expect(page.get_by_role("alert")).to_contain_text("2 records couldn't be decoded")
            expect(page.get_by_text("No record matches")).to_have_count(0)


def check_text_is_stored_among_records_with_a_schema_only_after_a_warning() -> None:
    with server():
        fill()
        for topic in "foreign", "empty", "sums":
            create_topic(topic, 2)
        register("empty-value", 1, ORDER)
        produce("foreign", 1, [binary(b"\0\0\0\0\x09?")])
        produce("sums", 0, [binary((58_890_344).to_bytes(8))])
        with visit(f"{CONSOLE}#/topics/orders") as page:
            for place, topic in ("topics", "orders"), ("logs", "foreign"), ("topics", "empty"), ("topics", "sums"):
                page.goto(f"{CONSOLE}#/{place}/{topic}")
                expect(page.get_by_role("heading")).to_contain_text(topic)
                before = exported(topic)
                press(page, "Append")
                page.get_by_label("Value", exact=True).fill('{"id":1}')
                press(page, "Append")
                if topic != "sums":
                    expect(page.get_by_role("alert")).to_contain_text("Nothing was stored")
                    expect(page.get_by_role("dialog")).to_contain_text("consumers may stop")
                    assert exported(topic) == before
                    look(page, f"append-{topic}")
                    page.get_by_label("Store it anyway").check()
                    press(page, "Append")
                expect(values(page).first).to_have_text('{"id":1}')
            opened(page, 0)
            press(page, "Send again")
            page.locator("dialog [name=topic]").select_option("orders")
            press(page, "Send")
            expect(page.get_by_role("alert")).to_contain_text("Nothing was stored")
            page.route("**/v1/topics/copy", lambda route: route.abort())
            page.locator("dialog [name=topic]").select_option("copy")
            expect(page.get_by_role("dialog")).to_contain_text("couldn't be checked")


def check_a_record_leads_to_its_schema_without_a_registry() -> None:
    with server():
        fill()
        with visit(f"{CONSOLE}#/topics/orders", viewport={"width": 1200, "height": 1100}) as page:
            details = opened(page, 0)
            press(page, "Show schema")
            expect(details.locator(".schema pre")).to_have_text(['"string"'])
            press(page, "Show schema")
            expect(details.locator(".schema pre")).to_have_count(2)
            assert json.loads(details.locator(".schema pre").first.inner_text()) == ORDER
            expect(page.locator(".record :is(img, b, i, script)")).to_have_count(0)
            look(page, "schema")


def check_a_schema_needs_the_permissions_that_the_registry_demands() -> None:
    money = f'syntax = "proto3";\n// {MARKUP}\nmessage Money {{ int32 cents = 1; }}\n'
    order = 'syntax = "proto3";\nimport "shop/money.proto";\nmessage Order { Money price = 1; }\n'
    reference = {"name": "shop/money.proto", "subject": "shop/money.proto", "version": 1}
    with server("--registry"):
        for subject, text, references in ("shop%2Fmoney.proto", money, []), ("orders-value", order, [reference]):
            body = json.dumps({"schemaType": "PROTOBUF", "schema": text, "references": references}).encode()
            url = f"http://{HTTP}/subjects/{subject}/versions"
            with urllib.request.urlopen(urllib.request.Request(url, body, {"Content-Type": "application/json"})) as it:
                schema_id = json.load(it)["id"]
        for topic in "orders", "other":
            create_topic(topic, 1)
            produce(topic, 0, [{"key": binary(b"\0" + schema_id.to_bytes(4) + b"\0"), "text": "plain"}])

    Path("policy.csv").write_text(
        "p, ann, orders, consume\np, bob, other, consume\np, eve, orders, consume\np, eve, _schemas, consume\n"
    )
    run("openssl genpkey -algorithm ed25519 -out token.key; openssl pkey -in token.key -pubout -out token.pub")
    for flags, user, topic, outcome in (
        ("--registry", "ann", "orders", "shown"),
        ("--registry", "bob", "other", "not decoded"),
        ("", "ann", "orders", "denied"),
        ("", "eve", "orders", "shown"),
    ):
        acl = "--token-key token.pub --acl-policy-file policy.csv"
        with server(f"{acl} {flags}"), visit(f"{CONSOLE}#/topics/{topic}") as page:
            page.get_by_label("Token").fill(run(f"proglog token issue --sub {user} --ttl 10m --key token.key"))
            press(page, "Sign in")
            details = opened(page, 0)
            if outcome == "not decoded":
                expect(details).to_contain_text("Not decoded")
                expect(page.get_by_role("button", name="Show schema")).to_have_count(0)
                continue
            press(page, "Show schema")
            if outcome == "denied":
                expect(page.get_by_role("alert")).to_contain_text("consume on _schemas")
                continue
            expect(details).to_contain_text("References shop/money.proto, version 1")
            press(page, "Show schema")
            expect(details.locator(".schema pre")).to_contain_text(["message Order", "message Money"])
            expect(page.locator(".record img")).to_have_count(0)
            look(page, f"schema-{user}")


def check_a_server_without_schemas_asks_nothing() -> None:
    for flags, topic in ("", "plain"), ("--registry", "with-registry"):
        with server(flags), visit(CONSOLE) as page:
            create_topic(topic, 1)
            produce(topic, 0, [binary(b"\0\0\0\x2a\1")])
            page.goto(f"{CONSOLE}#/topics/{topic}")
            press(page, "Append")
            page.get_by_label("Value", exact=True).fill("text")
            press(page, "Append")
            expect(values(page)).to_have_text(["text", "hex:00 00 00 2a 01"])


def check_avro_from_kafkas_serializer_and_the_registry() -> None:
    fields = [{"name": "item", "type": "string"}]
    note = {"name": "note", "type": "string", "default": ""}
    orders = [(fields, {"item": "tea"}), ([*fields, note], {"item": "milk", "note": "cold"})]
    with server(f"--registry --kafka-addr {KAFKA}"), visit(CONSOLE) as page:
        create_topic("orders", 1)
        page.goto(f"{CONSOLE}#/topics/orders?live=true")
        expect(page.get_by_text("Waiting for records")).to_be_visible()
        registry = SchemaRegistryClient({"url": f"http://{HTTP}"})
        producer = Producer({"bootstrap.servers": KAFKA})
        for its_fields, order in orders:
            serialize = AvroSerializer(registry, json.dumps({"type": "record", "name": "Order", "fields": its_fields}))
            producer.produce("orders", serialize(order, SerializationContext("orders", MessageField.VALUE)))
            assert producer.flush(30) == 0
        expect(values(page)).to_have_text(['Order {"item":"milk","note":"cold"}', 'Order {"item":"tea"}'])
        search(page, value='"note": "cold"')
        expect(values(page)).to_have_count(1)
        details = opened(page, 0)
        expect(details).to_contain_text("orders-value, version 2 (Avro")
        press(page, "Show schema")
        expect(details.locator(".schema pre")).to_contain_text('"name": "note"')
        look(page, "registry")
        press(page, "Append")
        expect(page.get_by_role("dialog")).to_contain_text("Records of orders have a schema.")
