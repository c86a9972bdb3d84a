"""Writes Avro, Protobuf and JSON Schema with confluent-kafka's serializers, and reads them with its deserializers.

Each kind has nested types and a second version. Avro and Protobuf also reference another schema, which Karapace rejects
for JSON Schema.
"""

import json
from collections.abc import Callable
from datetime import UTC, date, datetime, time
from decimal import Decimal
from pathlib import Path
from uuid import UUID

from broker import consume, produce
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, json_format, message_factory
from google.protobuf.descriptor_pool import DescriptorPool
from programs import run

# Without this, each serializer first asks the registry for a feature of Confluent's own.
BY_TOPIC = {"subject.name.strategy.type": "TOPIC"}

MONEY_PROTO = 'syntax = "proto3"; package shop; message Money { string currency = 1; sint64 cents = 2; }'
PAYMENT_PROTO = """syntax = "proto3";
package shop;
import "shop/money.proto";
import "google/protobuf/timestamp.proto";
message Payment {
  uint64 order_id = 1;
  Money amount = 2;
  google.protobuf.Timestamp paid_at = 3;
  Method method = 4;
  repeated Fee fees = 5;
  oneof payer { string email = 6; bytes card_hash = 7; }
  ADDED
  enum Method { CASH = 0; CARD = 1; }
  message Fee { double rate = 1; optional bool waived = 2; }
}
message Refund { int64 order_id = 1; }
"""


def of_value(topic: str) -> SerializationContext:
    return SerializationContext(topic, MessageField.VALUE)


def avro_record(name: str, /, **types: object) -> dict:
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in types.items()]}


def logical(kind: str, name: str, **more: object) -> dict:
    return {"type": kind, "logicalType": name, **more}


def write_and_read(topic: str, values: list[bytes], read: Callable[[bytes, SerializationContext], object]) -> list:
    produce(topic, [{"value": value} for value in values])
    return [read(message.value(), of_value(topic)) for message in consume(topic, len(values), topic)]


def orders(client: SchemaRegistryClient, conf: dict = BY_TOPIC) -> list[dict]:
    """The topic of the guide. Returns its keys and values."""
    total = logical("bytes", "decimal", precision=9, scale=2)
    schema = avro_record("Order", id="long", customer="string", total=total, day=logical("int", "date"))
    write_key = AvroSerializer(client, '"string"', conf=conf)
    write_value = AvroSerializer(client, json.dumps(schema), conf=conf)
    of_key = SerializationContext("orders", MessageField.KEY)
    records = []
    for number, customer, amount in (4710, "ann", "5.00"), (4711, "bob", "19.90"), (4712, "ann", "7.50"):
        order = {"id": number, "customer": customer, "total": Decimal(amount), "day": date(2026, 12, 19)}
        records.append({"key": write_key(customer, of_key), "value": write_value(order, of_value("orders"))})
    produce("orders", records)
    read = AvroDeserializer(client, conf=conf)
    messages = consume("orders", len(records), "orders")
    return [{"key": read(it.key(), of_key), "value": read(it.value(), of_value("orders"))} for it in messages]


def shipments(client: SchemaRegistryClient, conf: dict = BY_TOPIC) -> list[dict]:
    client.register_schema("address", Schema(json.dumps(avro_record("shop.Address", city="string")), "AVRO"))
    parcel = avro_record("Parcel", kilos="float", inner=["null", "Parcel"])
    fields = {
        "id": ("long", 2**63 - 1),
        "to": ("shop.Address", {"city": 'Zürich <b> "1"\n'}),
        "parcels": ({"type": "array", "items": parcel}, [{"kilos": 1.5, "inner": {"kilos": -0.25, "inner": None}}]),
        "labels": ({"type": "map", "values": ["null", "double", "boolean"]}, {"z": 0.1, "a": None, "m": True}),
        "state": ({"type": "enum", "name": "State", "symbols": ["NEW", "SENT"]}, "SENT"),
        "seal": ({"type": "fixed", "name": "Seal", "size": 2}, b"\0\xff"),
        "photo": ("bytes", b"\x89PNG"),
        "worth": (logical("bytes", "decimal", precision=50, scale=4), Decimal(f"-{'1234567890' * 4}.0001")),
        "tracking": (logical("string", "uuid"), UUID(int=4711)),
        "due": (logical("int", "date"), date(1969, 12, 31)),
        "opens": (logical("int", "time-millis"), time(8, 30, 0, 5000)),
        "closes": (logical("long", "time-micros"), time(23, 59, 59, 999_999)),
        "sent": (logical("long", "timestamp-millis"), datetime(2026, 12, 19, 10, 0, 0, 1000, UTC)),
        "seen": (["null", logical("long", "timestamp-micros")], datetime(1901, 2, 3, 4, 5, 6, 7, UTC)),
        "local": (logical("long", "local-timestamp-micros"), datetime(2026, 3, 29, 2, 30)),
    }
    schema = avro_record("shop.Shipment", **{name: kind for name, (kind, _) in fields.items()})
    shipment = {name: value for name, (_, value) in fields.items()}
    values = []
    for added in [], [{"name": "note", "type": ["null", "string"], "default": None}]:
        text = json.dumps({**schema, "fields": schema["fields"] + added})
        version = Schema(text, "AVRO", [SchemaReference("shop.Address", "address", 1)])
        write = AvroSerializer(client, version, conf=conf)
        values.append(write({**shipment, "note": "fragile"}, of_value("shipments")))
    return write_and_read("shipments", values, AvroDeserializer(client, conf=conf))


def message_classes(added: str) -> Callable[[str], type]:
    """Leaves shop/payment.proto and its descriptor set, payment.desc."""
    Path("shop").mkdir(exist_ok=True)
    Path("shop/money.proto").write_text(MONEY_PROTO)
    Path("shop/payment.proto").write_text(PAYMENT_PROTO.replace("ADDED", added))
    run("python -m grpc_tools.protoc -I. --include_imports --descriptor_set_out=payment.desc shop/payment.proto")
    pool = DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(Path("payment.desc").read_bytes()).file:
        pool.Add(file)
    return lambda name: message_factory.GetMessageClass(pool.FindMessageTypeByName(f"shop.{name}"))


def payments(client: SchemaRegistryClient, conf: dict = BY_TOPIC) -> list[dict]:
    payment = {
        "order_id": 2**64 - 1,
        "amount": {"currency": "€", "cents": -(2**53) - 1},
        "paid_at": "2026-12-19T10:00:00.123456789Z",
        "method": "CARD",
        "fees": [{"rate": 0.1, "waived": False}, {}],
        "card_hash": "AP8=",
    }
    first, second = message_classes(""), message_classes("string note = 9;")
    messages = [
        json_format.ParseDict(payment, first("Payment")()),
        json_format.ParseDict({**payment, "note": "late"}, second("Payment")()),
        second("Payment")(),
        second("Refund")(order_id=4711),
        second("Payment.Fee")(rate=2.5),
    ]
    values = [ProtobufSerializer(type(it), client, conf)(it, of_value("payments")) for it in messages]
    readers = iter([ProtobufDeserializer(type(it), conf) for it in messages])
    read = write_and_read("payments", values, lambda *record: next(readers)(*record))
    return [json_format.MessageToDict(it, preserving_proto_field_name=True) for it in read]


def reviews(client: SchemaRegistryClient, conf: dict = BY_TOPIC) -> list[dict]:
    author = {"type": "object", "properties": {"name": {"type": "string"}}}
    properties = {"id": {"type": "integer"}, "by": author}
    values = []
    for added, more in ({}, {}), ({"stars": {"type": "array"}}, {"stars": [4.5, None]}):
        schema = {"title": "Review", "type": "object", "properties": properties | added, "additionalProperties": False}
        version = Schema(json.dumps(schema), "JSON")
        write = JSONSerializer(version, client, conf=conf)
        values.append(write({"id": 2**63 - 1, "by": {"name": "Müller"}, **more}, of_value("reviews")))
    return write_and_read("reviews", values, JSONDeserializer(None, schema_registry_client=client, conf=conf))
