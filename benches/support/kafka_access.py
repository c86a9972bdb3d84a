"""The requests of Kafka's protocol that store and delete ACL rules and users."""

from struct import pack

from kafka_wire import Connection, array, string

CREATE_ACLS, DELETE_ACLS, ALTER_USERS = 30, 31, 51
TOPIC, LITERAL, PREFIXED, READ, WRITE, DENY, ALLOW, SCRAM_SHA_512 = 2, 3, 4, 3, 4, 2, 3, 2
ITERATIONS = 4096


def rule(principal: str, pattern: int, name: str, operation: int, permission: int = ALLOW) -> bytes:
    resource = bytes([TOPIC]) + string(name) + bytes([pattern])
    return resource + string(f"User:{principal}") + string("*") + bytes([operation, permission])


def create_rules(root: Connection, rules: list[bytes]) -> None:
    response = root.call(CREATE_ACLS, 1, array(rules))
    # Without an error, the message is null or empty.
    successes = [array([pack(">hh", 0, length)] * len(rules)) for length in (-1, 0)]
    assert response[4:] in successes, f"the rules weren't stored: {response[8:200]!r}"


def delete_rules(root: Connection, rules: list[bytes]) -> bytes:
    """Returns the response, which has each rule that was deleted."""
    return root.call(DELETE_ACLS, 1, array(rules))


def compact(data: bytes) -> bytes:
    return bytes([len(data) + 1]) + data


def put_users(root: Connection, names: list[str], salt: bytes, salted_password: bytes) -> None:
    credential = pack(">bi", SCRAM_SHA_512, ITERATIONS) + compact(salt) + compact(salted_password)
    users = b"".join(compact(name.encode()) + credential + b"\0" for name in names)
    response = root.call(ALTER_USERS, 0, b"\0\1" + bytes([len(names) + 1]) + users + b"\0")
    assert all(compact(name.encode()) + b"\0\0" in response for name in names)


def delete_user(root: Connection, name: str) -> None:
    root.call(ALTER_USERS, 0, b"\0\2" + compact(name.encode()) + bytes([SCRAM_SHA_512]) + b"\0\1\0")
