"""TLS, certificates, tokens and access lists."""

import contextlib
import time
from pathlib import Path

import confluent_kafka as ck
import kafka
from broker import WAIT, admin_client, consume, expect_error, produce, result, server, settings, transactional_producer
from confluent_kafka.admin import NewTopic
from nodes import wait_until
from programs import KAFKA, run

POLICY = """
p, root, *, admin
p, root, *, produce
p, root, *, consume
p, shop, orders, produce
p, shop, transaction:checkout, produce
p, mailer, orders, consume
p, mailer, group:mailer, consume
"""
TLS = "--tls-cert certs/server.pem --tls-key certs/server-key.pem --acl-policy-file policy.csv"
RECORD = [{"value": b"v"}]


def prepare() -> None:
    Path("policy.csv").write_text(POLICY)
    run(f"proglog certs init; proglog certs server --name {KAFKA.split(':')[0]}")
    run("for name in root shop mailer; do proglog certs client --cn $name; done")
    run("openssl genpkey -algorithm ed25519 -out token.key; openssl pkey -in token.key -pubout -out token.pub")


def token(subject: str, ttl: str = "10m") -> str:
    return run(f"proglog token issue --sub {subject} --ttl {ttl} --key token.key").strip()


def by_certificate(name: str) -> dict[str, str]:
    files = {"ssl_certificate_location": f"certs/{name}.pem", "ssl_key_location": f"certs/{name}-key.pem"}
    return {"security_protocol": "ssl", "ssl_ca_location": "certs/ca.pem", **files}


def by_password(password: str) -> dict[str, str]:
    plain = {"sasl_mechanism": "PLAIN", "sasl_username": "any", "sasl_password": password}
    return {"security_protocol": "sasl_ssl", "ssl_ca_location": "certs/ca.pem", **plain}


def expect_the_policy(root: dict[str, str], shop: dict[str, str], mailer: dict[str, str]) -> None:
    admin, limited = admin_client(**root), admin_client(**shop)
    for topic in "orders", "secrets":
        result(admin.create_topics([NewTopic(topic, 2)]))
    assert produce("orders", [{"value": b"v", "partition": 1}], **shop) == [0]
    assert consume("orders", 1, "mailer", **mailer)[0].value() == b"v"
    assert list(limited.list_topics(timeout=WAIT).topics) == ["orders"]
    expect_error("TOPIC_AUTHORIZATION_FAILED", lambda: produce("orders", RECORD, **mailer))
    expect_error("TOPIC_AUTHORIZATION_FAILED", lambda: consume("secrets", 1, "mailer", **mailer))
    expect_error("TOPIC_AUTHORIZATION_FAILED", lambda: result(limited.delete_topics(["orders"])))
    expect_error("GROUP_AUTHORIZATION_FAILED", lambda: consume("orders", 1, "other", **mailer))
    transactional_producer("checkout", **shop)
    expect_error("TRANSACTIONAL_ID_AUTHORIZATION_FAILED", lambda: transactional_producer("other", **shop))


def expect_no_login(words: str, **options: object) -> None:
    errors: list[ck.KafkaError] = []
    client = admin_client(error_cb=errors.append, **options)
    wait_until(f"an error has '{words}'", lambda: client.poll(0.1) >= 0 and words in str(errors))


def check_certificates() -> None:
    prepare()
    with server(f"{TLS} --tls-client-ca certs/ca.pem"):
        expect_the_policy(*map(by_certificate, ["root", "shop", "mailer"]))
        expect_no_login("certificate required", security_protocol="ssl", ssl_ca_location="certs/ca.pem")


def check_tokens() -> None:
    prepare()
    with server(f"{TLS} --token-key token.pub"):
        expect_the_policy(*(by_password(token(name)) for name in ["root", "shop", "mailer"]))
        expect_no_login("has to be a valid token", **by_password("wrong"))
        run(f"! kcat -b {KAFKA} -L -m 4 -X security.protocol=ssl -X ssl.ca.location=certs/ca.pem")
        assert "hasn't logged in" in Path("served").read_text()
        plain = {"sasl_mechanism": "PLAIN", "sasl_plain_username": "any", "sasl_plain_password": token("shop")}
        tls = {"bootstrap_servers": KAFKA, "security_protocol": "SASL_SSL", "ssl_cafile": "certs/ca.pem"}
        with contextlib.closing(kafka.KafkaProducer(**tls, **plain)) as producer:
            assert producer.send("orders", b"v", partition=0).get(WAIT).offset == 0


def check_tokens_are_renewed() -> None:
    prepare()
    issued, errors = [], []

    def issue(_: str) -> tuple[str, float]:
        issued.append(token("shop", "3s"))
        return issued[-1], time.time() + 2

    bearer = {"security_protocol": "sasl_ssl", "ssl_ca_location": "certs/ca.pem", "sasl_mechanism": "OAUTHBEARER"}
    with server(f"{TLS} --token-key token.pub"):
        producer = ck.Producer(settings({**bearer, "oauth_cb": issue}))

        def has_outlived_a_token() -> bool:
            producer.produce("orders", b"v", on_delivery=lambda error, _: errors.append(error))
            return producer.flush(WAIT) == 0 and len(issued) > 3

        wait_until("tokens are renewed", has_outlived_a_token)
        assert set(errors) == {None}
    assert not any(each in Path("served").read_text() for each in issued)
