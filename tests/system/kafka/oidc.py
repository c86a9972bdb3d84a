"""librdkafka's OIDC login, with a mock identity provider that rotates its key and has outages."""

import base64
import contextlib
import http.server
import json
import signal
import ssl
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from broker import QUICK, WAIT, consumer, produce, server, take
from logins import expect_no_login
from nodes import wait_until
from programs import GRPC, HTTP, get, run

ISSUER = "https://login.example/shop"


def base64url(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")


def new_key(kid: str) -> dict[str, str]:
    run(f"openssl genpkey -algorithm rsa -quiet -out {kid}.key")
    modulus = bytes.fromhex(run(f"openssl rsa -in {kid}.key -noout -modulus").partition("=")[2])
    return {"kty": "RSA", "kid": kid, "use": "sig", "alg": "RS256", "n": base64url(modulus), "e": "AQAB"}


def token(kid: str, issuer: str = ISSUER) -> str:
    return run(f"proglog token issue --sub shop --ttl 10m --key {kid}.key --kid {kid} --iss {issuer} --aud log").strip()


class Provider(http.server.BaseHTTPRequestHandler):
    """GET returns the key set, and POST a token."""

    keys: list[dict[str, str]]
    token: str
    is_down = False

    def do_GET(self) -> None:
        self.respond({"keys": self.keys})

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.respond({"access_token": self.token, "token_type": "Bearer"})

    def respond(self, document: dict[str, object]) -> None:
        body = json.dumps({} if self.is_down else document).encode()
        self.send_response(503 if self.is_down else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def provider() -> Iterator[tuple[str, dict[str, str]]]:
    """Yields the server's flags, which fetch the keys over TLS, and the settings of a client."""
    run("proglog certs init; proglog certs server --name 127.0.0.1")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("certs/server.pem", "certs/server-key.pem")
    of_keys, of_tokens = both = [http.server.ThreadingHTTPServer(("127.0.0.1", 0), Provider) for _ in range(2)]
    of_keys.socket = tls.wrap_socket(of_keys.socket, server_side=True)
    for each in both:
        threading.Thread(target=each.serve_forever, daemon=True).start()
    flags = f"--token-key https://127.0.0.1:{of_keys.server_port}/keys --token-key-ca certs/ca.pem"
    oidc = {
        "security_protocol": "sasl_plaintext",
        "sasl_mechanism": "OAUTHBEARER",
        "sasl_oauthbearer_method": "oidc",
        "sasl_oauthbearer_client_id": "shop",
        "sasl_oauthbearer_client_secret": "made up",
        "sasl_oauthbearer_token_endpoint_url": f"http://127.0.0.1:{of_tokens.server_port}/token",
    }
    try:
        yield f"{flags} --token-issuer {ISSUER} --token-audience log --admit-any-token", oidc
    finally:
        for each in both:
            each.shutdown()
            each.server_close()


def call(path: str, bearer: str) -> tuple[int, str]:
    request = urllib.request.Request(f"http://{HTTP}{path}", headers={"Authorization": f"Bearer {bearer}"})
    try:
        with urllib.request.urlopen(request, timeout=WAIT) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, ""


def expect_a_login(oidc: dict[str, str]) -> None:
    """librdkafka would try again after a rejection, but other clients give up."""
    errors: list[object] = []
    produce("orders", [{"value": b"v"}], error_cb=errors.append, **QUICK, **oidc)
    assert "not authenticated" not in str(errors), errors


def check_oidc_through_a_rotation_and_an_outage() -> None:
    old, new = new_key("old"), new_key("new")
    run("umask 077; openssl rand -hex 32 > shared.key")
    shared = {"kty": "oct", "kid": "shared", "k": base64url(Path("shared.key").read_bytes().strip())}
    Provider.keys, Provider.token, Provider.is_down = [old, shared], token("old"), False
    with provider() as (flags, oidc), server(flags) as process:
        expect_a_login(oidc)

        for bad in token("old", issuer="https://login.example/other"), token("shared"), token("new"):
            Provider.token = bad
            expect_no_login("the token isn't valid", **oidc)

        # The provider replaces its key, just after a token with an unknown one has caused a fetch.
        good = token("new")
        Provider.keys, Provider.token = [new, shared], good
        expect_a_login(oidc)
        assert call("/v1/log", token("old"))[0] == 401

        # During the outage, the consumer logs in once more, at its group's coordinator.
        with consumer("readers", **oidc) as member:
            member.list_topics(timeout=WAIT)
            Provider.is_down = True
            process.send_signal(signal.SIGHUP)
            wait_until("the metric shows it", lambda: "token_key_fetch_failed 1" in call("/metrics", good)[1])
            member.subscribe(["orders"])
            take(member, 2)
        assert "keeps the last keys" in run(f"PROGLOG_TOKEN={good} proglog info --server {GRPC}")
        assert "503 Service Unavailable" in Path("served").read_text()

        Provider.is_down = False
        process.send_signal(signal.SIGHUP)
        wait_until("the outage has ended", lambda: "token_key_fetch_failed 0" in call("/metrics", good)[1])
        expect_a_login(oidc)


def check_a_server_starts_without_its_identity_provider() -> None:
    Provider.keys, Provider.is_down = [new_key("old")], True
    run("umask 077; echo made-up > password; proglog users add ann --users-file users --password-file password")
    with provider() as (flags, _), server(f"{flags} --users-file users"):
        info = f"proglog info --server {GRPC} --user ann --password-file password"
        wait_until("the status shows it", lambda: "rejects that provider's tokens" in run(info))
        get("/readyz")

        # The first token with an unknown key causes a fetch, also over HTTP.
        Provider.is_down = False
        assert call("/v1/log", token("old"))[0] == 200
        assert "token keys" not in run(info)
