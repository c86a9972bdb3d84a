"""Replays what Terraform's provider for Kafka and Strimzi's User Operator send, as read in their sources."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import confluent_kafka as ck
from broker import WAIT, admin_client, expect_error, produce, result, server, settings
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialDeletion,
    UserScramCredentialUpsertion,
)
from confluent_kafka.admin import ResourcePatternType as Pattern
from confluent_kafka.admin import ResourceType as Resource
from logins import RECORD
from passwords import PASSWORD, add_user, login

SHA_256, SHA_512 = ScramMechanism.SCRAM_SHA_256, ScramMechanism.SCRAM_SHA_512


@contextlib.contextmanager
def administrator() -> Iterator[AdminClient]:
    add_user("root")
    Path("policy.csv").write_text("p, root, *, admin\n")
    with server("--users-file users --acl-policy-file policy.csv --stored-access"):
        root = admin_client(**login("root"))
        result(root.create_topics([NewTopic("orders", 1)]))
        yield root


def allow(user: str, operation: AclOperation, kind: Resource, name: str, pattern: Pattern) -> AclBinding:
    return AclBinding(kind, name, pattern, f"User:{user}", "*", operation, AclPermissionType.ALLOW)


def listed(root: AdminClient, kind: Resource = Resource.ANY) -> set[AclBinding]:
    anything = AclBindingFilter(kind, None, Pattern.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
    return set(root.describe_acls(anything).result(WAIT))


def filter_for(rule: AclBinding) -> AclBindingFilter:
    pattern = (rule.restype, rule.name, rule.resource_pattern_type)
    return AclBindingFilter(*pattern, rule.principal, rule.host, rule.operation, rule.permission_type)


def upsertion(user: str, mechanism: ScramMechanism, salt: bytes, password: str = PASSWORD) -> object:
    return UserScramCredentialUpsertion(user, ScramCredentialInfo(mechanism, 4096), password.encode(), salt)


def results(futures: dict[object, object]) -> list[object]:
    return [future.result(WAIT) for future in futures.values()]


def check_terraform_reads_back_what_it_has_applied() -> None:
    """The provider has one resource for each rule, and for each mechanism of a user. Its salts have 64 bytes."""
    rules = {
        allow("shop", AclOperation.WRITE, Resource.TOPIC, "orders", Pattern.LITERAL),
        allow("shop", AclOperation.READ, Resource.GROUP, "shop.", Pattern.PREFIXED),
        allow("shop", AclOperation.IDEMPOTENT_WRITE, Resource.BROKER, "kafka-cluster", Pattern.LITERAL),
        allow("shop", AclOperation.ALL, Resource.TRANSACTIONAL_ID, "*", Pattern.LITERAL),
    }
    with administrator() as root:

        def mechanisms() -> list[tuple[ScramMechanism, int]]:
            infos = result(root.describe_user_scram_credentials(["shop"])).scram_credential_infos
            return [(info.mechanism, info.iterations) for info in infos]

        # Apply, and plan again. The provider lists the rules of each resource type.
        for rule in rules:
            result(root.create_acls([rule]))
        for mechanism in SHA_256, SHA_512:
            result(root.alter_user_scram_credentials([upsertion("shop", mechanism, os.urandom(64))]))
        assert [listed(root, rule.restype) for rule in rules] == [{rule} for rule in rules]
        assert mechanisms() == [(SHA_256, 4096), (SHA_512, 4096)]
        for offset, mechanism in enumerate(["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]):
            assert produce("orders", RECORD, **login("shop", mechanism)) == [offset]

        # Destroy. Only this error tells the provider that a user is gone.
        for rule in rules:
            assert result(root.delete_acls([filter_for(rule)])) == [rule]
        result(root.alter_user_scram_credentials([UserScramCredentialDeletion("shop", SHA_256)]))
        assert mechanisms() == [(SHA_512, 4096)]
        result(root.alter_user_scram_credentials([UserScramCredentialDeletion("shop", SHA_512)]))
        expect_error("RESOURCE_NOT_FOUND", mechanisms)
        assert listed(root) == set()


def check_strimzi_restarts_without_disturbing_its_users() -> None:
    """The operator stores every password in each round, with one salt until it restarts."""
    users = ["mailer", "shop"]
    rules = {allow(user, AclOperation.WRITE, Resource.TOPIC, "orders", Pattern.LITERAL) for user in [*users, "CN=tls"]}
    with administrator() as root:

        def reconcile(salt: bytes, password: str = PASSWORD) -> None:
            results(root.alter_user_scram_credentials([upsertion(user, SHA_512, salt, password) for user in users]))
            if missing := rules - listed(root):
                results(root.create_acls(list(missing)))
            # The operator would delete any other user, such as root.
            assert (sorted(root.describe_user_scram_credentials().result(WAIT)), listed(root)) == (users, rules)

        reconcile(b"first")
        producer = ck.Producer(settings(login("shop")))

        def append() -> None:
            errors = []
            producer.produce("orders", b"v", on_delivery=lambda error, _: errors.append(error))
            assert (producer.flush(WAIT), errors) == (0, [None])

        append()
        size = Path("data/logs/catalog").stat().st_size
        reconcile(b"first")
        assert Path("data/logs/catalog").stat().st_size == size, "a round without changes is stored"
        # With another password, the producer couldn't log in again, so it must have kept its connection.
        for salt, password in (b"second", PASSWORD), (b"second", "rotated"):
            reconcile(salt, password)
            append()

        results(root.delete_acls([*map(filter_for, rules)]))
        results(root.alter_user_scram_credentials([UserScramCredentialDeletion(user, SHA_512) for user in users]))
        assert (root.describe_user_scram_credentials().result(WAIT), listed(root)) == ({}, set())
