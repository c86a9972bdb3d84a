"""Users with passwords: each client with each mechanism that it has, and the ACL model of deploy/."""

import contextlib
import shlex
from collections.abc import Callable
from pathlib import Path

import kafka
from broker import ROOT, WAIT, WITH_NODE_MODULES, admin_client, consume, expect_error, produce, result, server
from confluent_kafka import KafkaError
from confluent_kafka.admin import AclBindingFilter, AclOperation, AclPermissionType, NewTopic
from confluent_kafka.admin import ResourcePatternType as Pattern
from confluent_kafka.admin import ResourceType as Resource
from logins import RECORD, expect_no_login
from nodes import NAMES, cluster, wait_until
from programs import HTTP, KAFKA, run

MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]
# SCRAM escapes `=` and `,` in a name. SASLprep would change the ligature in the password, but Kafka doesn't use it.
ODD_NAME, PASSWORD = "CN=zoë,OU=shop", "pä: ß,=ﬁ "
WRONG = "the user's name or the password is wrong"


def add_user(name: str, password: str = PASSWORD) -> None:
    run(f"proglog users add {shlex.quote(name)} --users-file users", password)


def login(name: str, mechanism: str = "SCRAM-SHA-512", password: str = PASSWORD) -> dict[str, str]:
    sasl = {"sasl_mechanism": mechanism, "sasl_username": name, "sasl_password": password}
    return {"security_protocol": "sasl_plaintext", **sasl}


def by_librdkafka(address: str, mechanism: str, topic: str) -> None:
    options = {"bootstrap_servers": address, **login(ODD_NAME, mechanism)}
    assert produce(topic, RECORD, **options) == [0]
    assert consume(topic, 1, topic, **options)[0].value() == b"v"


def by_kcat(address: str, mechanism: str, topic: str) -> None:
    """Debian's kcat has a librdkafka that repeats its nonce in SCRAM's final message."""
    options = [f"-X{name.replace('_', '.')}={value}" for name, value in login(ODD_NAME, mechanism).items()]
    assert run(f"kcat -b {address} {shlex.join(options)} -C -t {topic} -c 1") == "v\n"


def by_kafka_python(address: str, mechanism: str, topic: str) -> None:
    sasl = {"sasl_mechanism": mechanism, "sasl_plain_username": "ann", "sasl_plain_password": PASSWORD}
    producer = kafka.KafkaProducer(bootstrap_servers=address, security_protocol="SASL_PLAINTEXT", **sasl)
    with contextlib.closing(producer):
        assert producer.send(topic, b"v").get(WAIT).offset == 1


def by_kafkajs(address: str, mechanism: str, topic: str) -> None:
    node = f"{WITH_NODE_MODULES} node {ROOT}/tests/system/kafka/kafkajs_login.cjs"
    assert run(f"{node} {shlex.join([address, mechanism, ODD_NAME, PASSWORD, topic])}") == "2\n"


CLIENTS: list[Callable[[str, str, str], None]] = [by_librdkafka, by_kcat, by_kafka_python, by_kafkajs]


def by_curl(address: str) -> None:
    def status(user: str, flag: str = "--basic") -> str:
        curl = f"curl -s -o /dev/null -w '%{{http_code}}' {flag} -u {shlex.quote(user)}"
        return run(f"{curl} --data-binary v http://{address}/v1/records")

    # With --anyauth, curl sends the password only if the server offers Basic authentication.
    assert [status(f"{ODD_NAME}:{PASSWORD}", flag) for flag in ("--basic", "--anyauth")] == ["201", "201"]
    assert [status(user) for user in ("ann:wrong", f"nobody:{PASSWORD}")] == ["401", "401"]


def log_in_with_everything(address: str) -> None:
    for mechanism in MECHANISMS:
        for client in CLIENTS:
            client(address, mechanism, f"by-{mechanism}")


def check_passwords_on_one_server() -> None:
    add_user("ann")
    add_user(ODD_NAME)
    with server("--users-file users"):
        log_in_with_everything(KAFKA)
        by_curl(HTTP)
        expect_no_login(WRONG, **login("ann", "SCRAM-SHA-256", "wrong"))
        expect_no_login(WRONG, **login("nobody"))
    assert PASSWORD.strip() not in Path("served").read_text() + Path("users").read_text()


def check_passwords_on_three_nodes() -> None:
    """A client starts at one node and goes on to the leader, and a follower forwards what curl appends."""
    add_user("ann")
    add_user(ODD_NAME)
    with cluster("proglog", "--kafka-addr={kafka}", "--election-timeout=4s", "--users-file=users") as nodes:
        for name in NAMES:
            by_curl(nodes.address(name, "http"))
        log_in_with_everything(nodes.all("kafka"))

        errors: list[KafkaError] = []
        client = admin_client(bootstrap_servers=nodes.all("kafka"), error_cb=errors.append, **login("ann"))
        assert len(client.list_topics(timeout=WAIT).brokers) == len(NAMES)
        run("proglog users remove ann --users-file users")

        def is_locked_out() -> bool:
            with contextlib.suppress(Exception):
                client.list_topics(timeout=0.2)
            return client.poll(0) >= 0 and WRONG in str(errors)

        wait_until("the removed user is locked out", is_locked_out)


def check_two_teams_keep_to_their_prefixes() -> None:
    add_user("alice")
    add_user("bob")
    alice, bob = login("alice"), login("bob")
    acl = f"--acl-model-file {ROOT}/deploy/acl/model.conf --acl-policy-file {ROOT}/deploy/acl/policy.csv"
    with server(f"--users-file users {acl}"):
        of_a, of_b = admin_client(**alice), admin_client(**bob)
        result(of_a.create_topics([NewTopic("orders.paid", 2)]))
        result(of_b.create_topics([NewTopic("billing.sent", 1)]))
        assert produce("orders.paid", [{"value": b"v", "partition": 1}], **alice) == [0]
        assert consume("orders.paid", 1, "team-b-mailer", **bob)[0].value() == b"v"
        assert list(of_a.list_topics(timeout=WAIT).topics) == ["orders.paid"]
        expect_error("TOPIC_AUTHORIZATION_FAILED", lambda: produce("orders.paid", RECORD, **bob))
        expect_error("TOPIC_AUTHORIZATION_FAILED", lambda: result(of_a.create_topics([NewTopic("ordersx", 1)])))
        expect_error("GROUP_AUTHORIZATION_FAILED", lambda: consume("orders.paid", 1, "team-a-mailer", **bob))


def check_acl_calls_say_that_security_is_disabled() -> None:
    anything = AclBindingFilter(Resource.ANY, None, Pattern.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
    with server():
        admin = admin_client()
        # librdkafka ignores the error code of this response.
        assert admin.describe_acls(anything).result(WAIT) == []
        expect_error("SECURITY_DISABLED", lambda: result(admin.delete_acls([anything])))
    # Clients of an earlier check may still try to log in at this address, so other rejections don't count.
    assert "Acls" not in Path("served").read_text()
