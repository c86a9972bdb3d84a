"""Two listeners that differ: librdkafka and kafka-python with each of Kafka's four security protocols."""

import contextlib
from pathlib import Path

import confluent_kafka as ck
import kafka
from broker import QUICK, WAIT, admin_client, consumer, produce, server, take
from logins import RECORD, TLS, expect_no_login
from nodes import NAMES, Nodes, running, wait_until
from programs import KAFKA, listens, run

EXTERNAL = Nodes(Path()).address("a", "external-kafka")
WITH_USERS = f"{TLS} --users-file users"
WITH_ALL = f"{WITH_USERS} --tls-client-ca certs/ca.pem"
PAIRS = [("plaintext", "sasl_ssl"), ("sasl_plaintext", "ssl")]
# Each subject may use only the topic that is named after its protocol, so a wrong identity fails.
SUBJECTS = {"plaintext": "system:anonymous", "ssl": "shop", "sasl_plaintext": "ann", "sasl_ssl": "bob"}
WITHOUT_CERTIFICATE = {"security_protocol": "ssl", "ssl_ca_location": "certs/ca.pem"}


def prepare() -> None:
    rules = "p, {0}, {1}, produce\np, {0}, {1}, consume\np, {0}, group:{1}, consume\n"
    Path("policy.csv").write_text("".join(rules.format(subject, topic) for topic, subject in SUBJECTS.items()))
    run(f"proglog certs init; proglog certs server --name {KAFKA.split(':')[0]}; proglog certs client --cn shop")
    run("for name in ann bob; do echo secret | proglog users add $name --users-file users; done")


def listener_flags(inside: str, outside: str, address: str) -> str:
    external = f"--external-kafka-addr {address} --advertise-external-kafka {address}"
    return f"--kafka-security {inside} {external} --external-kafka-security {outside}"


def by_librdkafka(address: str, protocol: str) -> None:
    options = {"bootstrap_servers": address, "security_protocol": protocol, "ssl_ca_location": "certs/ca.pem", **QUICK}
    if protocol == "ssl":
        options |= {"ssl_certificate_location": "certs/shop.pem", "ssl_key_location": "certs/shop-key.pem"}
    if protocol.startswith("sasl"):
        options |= {"sasl_mechanism": "SCRAM-SHA-512", "sasl_username": SUBJECTS[protocol], "sasl_password": "secret"}
    assert produce(protocol, RECORD, **options) == [0]
    with consumer(protocol, **options) as member:
        assert list(member.list_topics(timeout=WAIT).topics) == [protocol]
        member.assign([ck.TopicPartition(protocol, 0, 0)])
        member.commit(take(member, 1)[0], asynchronous=False)


def by_kafka_python(address: str, protocol: str) -> None:
    options = {"bootstrap_servers": address, "security_protocol": protocol.upper(), "ssl_cafile": "certs/ca.pem"}
    if protocol == "ssl":
        options |= {"ssl_certfile": "certs/shop.pem", "ssl_keyfile": "certs/shop-key.pem"}
    if protocol.startswith("sasl"):
        options |= {"sasl_plain_username": SUBJECTS[protocol], "sasl_plain_password": "secret"}
        options |= {"sasl_mechanism": "SCRAM-SHA-256"}
    with contextlib.closing(kafka.KafkaProducer(**options)) as producer:
        assert producer.send(protocol, b"second").get(WAIT).offset == 1
    reader = kafka.KafkaConsumer(group_id=protocol, consumer_timeout_ms=WAIT * 1000, fetch_max_wait_ms=50, **options)
    with contextlib.closing(reader):
        reader.assign([kafka.TopicPartition(protocol, 0)])
        assert next(reader).value == b"second"


def check_listeners_differ_on_one_server() -> None:
    prepare()
    for inside, outside in PAIRS:
        with server(f"{WITH_ALL} {listener_flags(inside, outside, EXTERNAL)}"):
            for client in by_librdkafka, by_kafka_python:
                client(KAFKA, inside)
                client(EXTERNAL, outside)
            if outside == "ssl":
                expect_no_login("certificate required", bootstrap_servers=EXTERNAL, **WITHOUT_CERTIFICATE)

    # Without a client CA, TLS alone makes a client anonymous, but only where no login is required.
    with server(f"{WITH_USERS} {listener_flags('ssl', 'sasl_ssl', EXTERNAL)}"):
        assert list(admin_client(**WITHOUT_CERTIFICATE).list_topics(timeout=WAIT).topics) == ["plaintext"]
        stranger = admin_client(bootstrap_servers=EXTERNAL, **WITHOUT_CERTIFICATE)
        wait_until("it is rejected", lambda: stranger.poll(0) >= 0 and "hasn't logged in" in Path("served").read_text())


def check_listeners_differ_on_three_nodes() -> None:
    """The two clients start at different nodes, so at least one has to find the leader's listener of the same kind."""
    prepare()
    for inside, outside in PAIRS:
        flags = f"{WITH_ALL} --kafka-addr {{kafka}} {listener_flags(inside, outside, '{external-kafka}')}"
        Path(inside).mkdir()
        with running(Nodes(Path(inside))) as nodes:
            for name in NAMES:
                nodes.start(name, "proglog", "--election-timeout=4s", *flags.split())
            for name in NAMES:
                wait_until_ready(nodes.address(name, "http"))
            for name, client in ("a", by_librdkafka), ("b", by_kafka_python):
                client(nodes.address(name, "kafka"), inside)
                client(nodes.address(name, "external-kafka"), outside)


def wait_until_ready(address: str) -> None:
    curl = "curl -s -o /dev/null -w '%{http_code}' --cacert certs/ca.pem --cert certs/shop.pem --key certs/shop-key.pem"
    wait_until(f"{address} is ready", lambda: listens(address) and run(f"{curl} https://{address}/readyz") == "200")
