"""Logins of librdkafka and of `backup --kafka` through npm's oidc-provider, with ES384 and another claim than `sub`."""

import base64
import contextlib
import itertools
import json
import re
from collections.abc import Iterator
from pathlib import Path

from broker import QUICK, ROOT, consume, expect_error, produce, server
from logins import RECORD, TLS, expect_no_login
from nodes import wait_until
from programs import HTTP, KAFKA, background, run

# The ids of the provider's clients. The last one's tokens lack the claim `service`.
SHOP, MOVER, NAMELESS = "0a1f", "5b7c", "9d2e"
POLICY = "p, shop, orders, produce\np, mover, *, consume\n"
BACKUP = f"proglog backup moved --kafka {KAFKA} --kafka-config client.properties"
# Each token also goes to the file `tokens`, and to standard error, as with a command that is being debugged.
TOKEN_COMMAND = """#!/bin/bash
set -euo pipefail
token=$(curl -fsS -u "$1:made-up" -d grant_type=client_credentials ISSUER/token | grep -oP '"access_token":"\\K[^"]+')
echo "$token" | tee -a tokens
echo "$token" >&2
"""


@contextlib.contextmanager
def provider_and_server(ttl_s: int) -> Iterator[str]:
    """Yields the issuer. `./token CLIENT` prints a new token."""
    Path("policy.csv").write_text(POLICY)
    Path("client.properties").write_text(
        "security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nssl.ca.location=certs/ca.pem\n"
    )
    run(f"proglog certs init; proglog certs server --name {KAFKA.split(':')[0]}; touch provided")
    node = f"env NODE_PATH={ROOT}/target/node/node_modules {ROOT}/target/node24/bin/node"
    with background(f"{node} {ROOT}/tests/system/kafka/oidc_provider.cjs {ttl_s} >provided"):
        wait_until("the provider listens", lambda: "issuer http" in Path("provided").read_text())
        (issuer,) = re.findall(r"issuer (http\S+)", Path("provided").read_text())
        Path("token").write_text(TOKEN_COMMAND.replace("ISSUER", issuer))
        Path("token").chmod(0o700)
        keys = f"--token-key {issuer}/jwks --token-issuer {issuer} --token-audience log --admit-any-token"
        with server(f"{TLS} {keys} --token-subject-claim service"):
            yield issuer


def as_client(issuer: str, client: str) -> dict[str, object]:
    return {
        "security_protocol": "sasl_ssl",
        "ssl_ca_location": "certs/ca.pem",
        "sasl_mechanism": "OAUTHBEARER",
        "sasl_oauthbearer_method": "oidc",
        "sasl_oauthbearer_client_id": client,
        "sasl_oauthbearer_client_secret": "made-up",
        "sasl_oauthbearer_token_endpoint_url": f"{issuer}/token",
        **QUICK,
    }


def part_of(token: str, index: int) -> dict[str, object]:
    return json.loads(base64.urlsafe_b64decode(token.split(".")[index] + "=="))


def tokens() -> list[str]:
    return Path("tokens").read_text().split()


def expect_no_token_in(*files: str) -> None:
    for file in files:
        assert not any(token.rpartition(".")[2] in Path(file).read_text() for token in tokens()), file


def check_a_real_provider_logs_clients_in() -> None:
    with provider_and_server(600) as issuer:
        token = run(f"./token {SHOP}").strip()
        assert (part_of(token, 0)["alg"], part_of(token, 1)["sub"]) == ("ES384", SHOP)
        inspect = f"proglog token inspect --key {issuer}/jwks --aud log --subject-claim service"
        run(f"./token {SHOP} | {inspect}")
        assert "has no `service`" in run(f"! ./token {NAMELESS} | {inspect}")

        assert produce("orders", RECORD, **as_client(issuer, SHOP)) == [0]
        assert consume("orders", 1, **as_client(issuer, MOVER))[0].value() == b"v"
        expect_error("TOPIC_AUTHORIZATION_FAILED", lambda: produce("orders", RECORD, **as_client(issuer, MOVER)))
        expect_no_login("the token isn't valid", **as_client(issuer, NAMELESS))
        assert "the token has no `service`" in Path("served").read_text()

        # All connections of a run share one token.
        n_before = len(tokens())
        run(f"{BACKUP} -vv --kafka-token-command './token {MOVER}' >copied 2>&1")
        assert run("proglog -d moved read --topic orders") == "v\n"
        assert len(tokens()) == n_before + 1
        run(f"! {BACKUP} --kafka-token-command './token {NAMELESS}' >rejected 2>&1")
        assert "has rejected the token" in Path("rejected").read_text()
    expect_no_token_in("served", "copied", "rejected")


def check_a_backup_outlives_its_tokens() -> None:
    """Takes more than the 30 s for which the server accepts a token after its end."""

    def copies(offset: int) -> None:
        assert produce("orders", [{"value": b"v", "partition": 0}], **as_client(issuer, SHOP)) == [offset]
        read = "proglog -d moved read --topic orders || true"
        wait_until(f"offset {offset} is copied", lambda: run(read) == "v\n" * (offset + 1), pause_seconds=0.2)

    def status_with(token: str) -> str:
        curl = f"curl -s --cacert certs/ca.pem -o /dev/null -w %{{http_code}} -H @- https://{HTTP}/v1/topics"
        return run(curl, f"Authorization: Bearer {token}")

    follow = f"{BACKUP} --follow --kafka-token-command './token {MOVER}' >copied 2>&1"
    with provider_and_server(24) as issuer, background(follow) as backup:
        copies(0)
        first = tokens()[0]
        assert status_with(first) == "200"
        wait_until("the server rejects the first token", lambda: status_with(first) == "401", pause_seconds=0.5)
        copies(1)
        assert backup.poll() is None

    claims = [part_of(token, 1) for token in tokens()]
    assert 2 <= len(claims) <= 10, claims
    assert all(new["iat"] <= old["exp"] for old, new in itertools.pairwise(claims)), claims
    assert not re.search("warn|error", Path("copied").read_text(), re.IGNORECASE), Path("copied").read_text()
    expect_no_token_in("served", "copied")
