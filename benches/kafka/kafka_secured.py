"""The secured brokers of `benches/kafka/run`: clients use TLS and a login, and are checked against 10,000 stored rules.

Such a broker also has a listener in plain text, whose anonymous clients may do everything. The benchmark sets up its
user, rules and topics there.
"""

import hashlib
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from kafka_access import (
    DENY,
    ITERATIONS,
    LITERAL,
    PREFIXED,
    READ,
    WRITE,
    create_rules,
    delete_rules,
    delete_user,
    put_users,
    rule,
)
from kafka_brokers import TOPIC_PREFIX, Brokers, Login, Proglog
from kafka_wire import Connection
from scale import scaled
from servers import WITH_KAFKA, Servers, running, scratch, wait_until

USER = "proglog-bench"
# Kafka takes the passwords for PLAIN from its settings, so this one is fixed.
PASSWORD = "proglog-bench-password"
N_RULES = scaled(10_000, least=10)
N_PER_REQUEST = 100


def other_rule(number: int) -> bytes:
    """A rule that decides no measured request. Half of them are for the benchmark's user or for all users."""
    team = f"{USER}-team{number // 4}"
    return [
        rule(team, PREFIXED, f"{team}.", READ),
        rule(team, PREFIXED, f"{team}.", WRITE),
        rule(USER, PREFIXED, f"{team}.public.", READ),
        rule("*", LITERAL, f"{team}.secrets", READ, DENY),
    ][number % 4]


@contextmanager
def secured(brokers: Brokers, address: str, ca: Path) -> Iterator[Brokers]:
    """Stores the user and the rules meanwhile, and lets the brokers' clients log in at `address`."""
    rules = [rule(USER, PREFIXED, TOPIC_PREFIX, operation) for operation in (READ, WRITE)]
    rules += map(other_rule, range(N_RULES - len(rules)))
    parts = [rules[start : start + N_PER_REQUEST] for start in range(0, len(rules), N_PER_REQUEST)]
    salt = os.urandom(26)
    admin = Connection(brokers.address)
    put_users(admin, [USER], salt, hashlib.pbkdf2_hmac("sha512", PASSWORD.encode(), salt, ITERATIONS))
    try:
        for part in parts:
            create_rules(admin, part)
        brokers.login = Login(address, ca, USER, PASSWORD)
        probe = brokers.client("-L")
        wait_until(f"a login at {address} works", lambda: subprocess.run(probe, capture_output=True).returncode == 0)
        yield brokers
    finally:
        # The broker has closed the first connection by now, if that has been idle for long.
        admin = Connection(brokers.address)
        for part in parts:
            delete_rules(admin, part)
        delete_user(admin, USER)


class SecuredServer(Servers):
    """A standalone server. Its HTTP needs TLS, so the probes have the port that a node would have for its peers."""

    def is_ready(self, name: str) -> bool:
        assert self.processes[name].poll() is None, "proglog has exited"
        probe = ["curl", "-fso", "/dev/null", "--noproxy", "*", f"{self.address(name, 'peer')}/readyz"]
        return subprocess.run(probe).returncode == 0


@contextmanager
def serve_secured(binary: str) -> Iterator[Brokers]:
    with scratch() as folder, running(SecuredServer(binary, folder)) as server:
        address = server.address("a", "external-kafka")
        for words in ["init"], ["server", "--name", address.split(":")[0]]:
            subprocess.run([binary, "-q", "certs", *words], cwd=folder, check=True, stdout=subprocess.DEVNULL)
        (folder / "policy.csv").write_text("p, system:anonymous, *, admin\np, system:anonymous, *, consume\n")
        (folder / "users").touch(0o600)
        server.start_all(
            *["--quiet", "--health-addr={peer}", WITH_KAFKA, "--kafka-security=plaintext"],
            *[f"--external-kafka-addr={address}", f"--advertise-external-kafka={address}"],
            *[f"--tls-cert={folder}/certs/server.pem", f"--tls-key={folder}/certs/server-key.pem"],
            *[f"--users-file={folder}/users", f"--acl-policy-file={folder}/policy.csv", "--stored-access"],
        )
        with secured(Proglog(server), address, folder / "certs" / "ca.pem") as brokers:
            yield brokers
