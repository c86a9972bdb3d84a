"""The serializers of confluent-kafka, and kafkajs's registry client, work in their default settings."""

import base64
import json
import re
from collections.abc import Callable
from pathlib import Path

import serializers
from api import URL, ok, server
from broker import ROOT, WITH_NODE_MODULES, consume, produce
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from generated import compiled
from google.protobuf import json_format, message_factory
from logins import TLS
from passwords import add_user, login
from programs import GRPC, HTTP, get, run
from serializers import avro_record, of_value

from decoding import assert_decodes, assert_same, parsed

ADDRESS = {"city": "Zürich"}
ORDER = {"id": 4711, "to": ADDRESS}
# What the console adds to each of its reads.
CONSOLE_QUERY = "decode=text&print_defaults=true&debezium_types=true"


def new_client(**settings: str) -> SchemaRegistryClient:
    """Its cache is empty. Keyword arguments have `_` for `.`."""
    return SchemaRegistryClient({"url": URL} | {name.replace("_", "."): value for name, value in settings.items()})


def kafkajs(tasks: list[dict], arguments: str = URL, variables: str = "") -> list:
    command = f"{WITH_NODE_MODULES} {variables} node {ROOT}/tests/system/registry/kafkajs.cjs {arguments}"
    return parsed(run(command, json.dumps(tasks)))


class Orders:
    """A topic for ORDER. Its schema has a reference to that of ADDRESS, and both are in the package `package`."""

    def __init__(self, package: str, schema_type: str) -> None:
        self.topic = f"{package}-{schema_type.lower()}"
        self.schema_type = schema_type
        if schema_type == "AVRO":
            self.name = f"{package}.Address"
            self.address = json.dumps(avro_record(self.name, city="string"))
            self.order = json.dumps(avro_record(f"{package}.Order", id="int", to=self.name))
        elif schema_type == "JSON":
            self.name = f"{package}-address.json"
            self.address = json.dumps({"$id": self.name, "type": "object", "properties": {"city": {"type": "string"}}})
            properties = {"id": {"type": "integer"}, "to": {"$ref": self.name}}
            self.order = json.dumps({"title": "Order", "type": "object", "properties": properties})
        else:
            self.name = f"{package}_address.proto"
            head = f'syntax = "proto3"; package {package};'
            self.address = f"{head} message Address {{ string city = 1; }}"
            self.order = f'{head} import "{self.name}"; message Order {{ int32 id = 1; Address to = 2; }}'
            pool = compiled({self.name: self.address, f"{package}.proto": self.order})
            self.message = message_factory.GetMessageClass(pool.FindMessageTypeByName(f"{package}.Order"))

    def write_in_python(self) -> bytes:
        client = new_client()
        if self.schema_type == "PROTOBUF":
            return ProtobufSerializer(self.message, client)(self.message(**ORDER), of_value(self.topic))
        client.register_schema(self.name, Schema(self.address, self.schema_type))
        schema = Schema(self.order, self.schema_type, [SchemaReference(self.name, self.name, 1)])
        write = AvroSerializer(client, schema) if self.schema_type == "AVRO" else JSONSerializer(schema, client)
        return write(ORDER, of_value(self.topic))

    def read_in_python(self, record: bytes, topic: str) -> dict:
        if self.schema_type == "AVRO":
            return AvroDeserializer(new_client())(record, of_value(topic))
        if self.schema_type == "JSON":
            return JSONDeserializer(None, schema_registry_client=new_client())(record, of_value(topic))
        read = ProtobufDeserializer(self.message, schema_registry_client=new_client())
        return json_format.MessageToDict(read(record, of_value(topic)))

    def tasks_for_kafkajs(self) -> list[dict]:
        order = {"subject": f"{self.topic}-value", "schema": self.order, "value": ORDER}
        order["references"] = [{"name": self.name, "subject": self.name, "version": 1}]
        address = {"subject": self.name, "schema": self.address, "value": ADDRESS}
        return [task | {"type": self.schema_type} for task in (address, order)]


def write_in_kafkajs(topics: list[Orders]) -> list[bytes]:
    records = kafkajs([task for topic in topics for task in topic.tasks_for_kafkajs()])
    return [base64.b64decode(record) for record in records[1::2]]


def check_manual_of_a_producer_and_a_consumer() -> None:
    page = (ROOT / "docs/registry.md").read_text()
    name, program = re.search(r"save this as `(.+?)`:\n\n```python\n(.+?)```", page, re.S).groups()
    command, shown = re.search(r"^    \$ (proglog dev .*)\n    (.*\n)", page, re.M).groups()
    Path(name).write_text(program)
    assert run(command) == shown


def check_confluent_kafka_writes_what_the_server_decodes() -> None:
    with server():
        writers = [serializers.orders, serializers.shipments, serializers.payments, serializers.reviews]
        expected = {write.__name__: write(new_client(), conf={}) for write in writers}
        assert_decodes(f"--server {GRPC}", expected)
        for topic in "shipments", "reviews":
            records = parsed(get(f"/v1/topics/{topic}/records?{CONSOLE_QUERY}"))
            assert_same([json.loads(record["decoded"]["value"]) for record in records], expected[topic])
    assert_decodes("--dir data", expected)


def check_each_client_reads_the_other_and_finds_its_schemas() -> None:
    """Python registers Protobuf as descriptors, and kafkajs as text. Each client is the first for three topics."""
    of_python, of_node = ([Orders(it, kind) for kind in ("AVRO", "PROTOBUF", "JSON")] for it in ("python", "node"))
    topics = of_python + of_node
    with server():
        by_python = [topic.write_in_python() for topic in of_python]
        by_node = write_in_kafkajs(topics)
        by_python += [topic.write_in_python() for topic in of_node]

        records = [{"record": base64.b64encode(record).decode()} for record in by_python + by_node]
        assert kafkajs(records) == [ORDER] * len(records)
        for topic, *pair in zip(topics, by_python, by_node, strict=True):
            assert ok("GET", f"/subjects/{topic.topic}-value/versions") == [1], topic.topic
            # kafkajs leaves out the index of a Protobuf message, which Confluent's deserializers need.
            for record in pair[:1] if topic.schema_type == "PROTOBUF" else pair:
                assert topic.read_in_python(record, topic.topic) == ORDER
            assert topic.read_in_python(pair[0], "dead-letters") == ORDER
            produce(topic.topic, [{"value": record} for record in pair])
        assert_decodes(f"--server {GRPC}", {topic.topic: [ORDER, ORDER] for topic in topics})


def check_an_id_in_a_header_finds_its_schema() -> None:
    schema = json.dumps(avro_record("Address", city="string"))
    with server():
        for registers in True, False:
            settings = {"schema.id.serializer": header_schema_id_serializer, "auto.register.schemas": registers}
            context = SerializationContext("addresses", MessageField.VALUE, [])
            value = AvroSerializer(new_client(), schema, conf=settings)(ADDRESS, context)
            assert AvroDeserializer(new_client())(value, context) == ADDRESS
            produce("addresses", [{"value": value, "headers": context.headers}])
        assert_decodes(f"--server {GRPC}", {"addresses": [ADDRESS, ADDRESS]})


def expect_status(status: int, call: Callable[[], object]) -> None:
    try:
        call()
    except SchemaRegistryError as error:
        assert error.http_status_code == status and str(error.error_code).startswith(str(status)), error
    else:
        raise AssertionError(f"no status {status}")


def check_clients_log_in_with_tls() -> None:
    rules = ["shop, addresses, produce", "mailer, addresses, consume", "mailer, group:mailer, consume"]
    Path("policy.csv").write_text("".join(f"p, {rule}\n" for rule in rules))
    run(f"proglog certs init; proglog certs server --name {HTTP.split(':')[0]}")
    run("proglog -d data topics create addresses")
    for name in "shop", "mailer", "stranger":
        add_user(name, "secret")
    schema = json.dumps(avro_record("Address", city="string"))
    context = of_value("addresses")

    def client_of(user: str) -> SchemaRegistryClient:
        return new_client(url=f"https://{HTTP}", ssl_ca_location="certs/ca.pem", basic_auth_user_info=user)

    def kafka_login(name: str) -> dict[str, str]:
        return login(name, password="secret") | {"security_protocol": "sasl_ssl", "ssl_ca_location": "certs/ca.pem"}

    with server(f"{TLS} --users-file users"):
        task = {"subject": "addresses-value", "type": "AVRO", "schema": schema, "value": ADDRESS}
        (by_node,) = kafkajs([task], f"https://{HTTP} shop secret", "NODE_EXTRA_CA_CERTS=certs/ca.pem")
        record = AvroSerializer(client_of("shop:secret"), schema)(ADDRESS, context)
        assert record == base64.b64decode(by_node)
        produce("addresses", [{"value": record}], **kafka_login("shop"))
        (message,) = consume("addresses", 1, "mailer", **kafka_login("mailer"))
        assert AvroDeserializer(client_of("mailer:secret"))(message.value(), context) == ADDRESS

        expect_status(401, lambda: AvroDeserializer(client_of("mailer:wrong"))(record, context))
        expect_status(403, lambda: client_of("stranger:secret").get_latest_version("addresses-value"))
        expect_status(403, lambda: client_of("mailer:secret").register_schema("addresses-value", Schema('"int"')))
        expect_status(403, lambda: client_of("shop:secret").delete_subject("addresses-value"))
