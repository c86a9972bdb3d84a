"""Karapace as a schema registry on a server: the real one, or a recording of it.

Karapace is in no package registry, so by default its responses and the records that it wrote into `_schemas` come from
tests/data/karapace. PROGLOG_KARAPACE names a Python that has it installed. PROGLOG_BLESS=1 then records it anew, which
is needed when the schemas or confluent-kafka's requests change.
"""

import contextlib
import hashlib
import json
import os
import re
import threading
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from broker import ROOT
from nodes import Nodes, wait_until
from programs import GRPC, KAFKA, background, listens, run

PYTHON = os.environ.get("PROGLOG_KARAPACE")
RECORDING = ROOT / "tests/data/karapace"
ADDRESS = Nodes(Path()).address("c", "http")
MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"

Response = tuple[int, str]
Respond = Callable[[str, str, bytes], Response]


def name_of(method: str, path: str, body: bytes) -> str:
    # Karapace has no contexts, and ignores this parameter.
    path = re.sub(r"\?subject=[^&]*$", "", path)
    return f"{method} {path} {hashlib.sha256(body).hexdigest()[:8] if body else ''}".strip()


def forward(method: str, path: str, body: bytes) -> Response:
    request = urllib.request.Request(f"http://{ADDRESS}{path}", body or None, {"Content-Type": MEDIA_TYPE})
    request.method = method
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


@contextlib.contextmanager
def running() -> Iterator[None]:
    """Runs the real one at ADDRESS, with the server at KAFKA as its broker."""
    host, port = ADDRESS.split(":")
    settings = f"BOOTSTRAP_URI={KAFKA} HOST={host} PORT={port} ADVERTISED_HOSTNAME={host} KARAPACE_REGISTRY=true"
    settings += " WAITING_TIME_BEFORE_ACTING_AS_MASTER_MS=100"

    def takes_writes() -> bool:
        return listens(ADDRESS) and forward("PUT", "/config", b'{"compatibility":"BACKWARD"}')[0] == 200

    variables = " ".join(f"KARAPACE_{setting}" for setting in settings.split())
    with background(f"env {variables} {PYTHON} -m karapace >>served 2>&1"):
        wait_until("Karapace takes writes", takes_writes)
        yield


@contextlib.contextmanager
def real() -> Iterator[Respond]:
    responses: dict[str, Response] = {}

    def respond(method: str, path: str, body: bytes) -> Response:
        responses[name_of(method, path, body)] = response = forward(method, path, body)
        return response

    with running():
        yield respond
    if os.environ.get("PROGLOG_BLESS"):
        (RECORDING / "responses.json").write_text(json.dumps(responses, indent=1, sort_keys=True) + "\n")
        records = run(f"proglog read --log _schemas --format json --server {GRPC}")
        (RECORDING / "schemas.jsonl").write_text(records)


@contextlib.contextmanager
def recorded() -> Iterator[Respond]:
    responses = json.loads((RECORDING / "responses.json").read_text())
    run(f"proglog topics create _schemas --compact --server {GRPC}")
    run(f"proglog append --log _schemas --format json --server {GRPC} {RECORDING}/schemas.jsonl")
    yield lambda *request: responses.get(name_of(*request), (400, f"not in the recording: {name_of(*request)}"))


@contextlib.contextmanager
def registry() -> Iterator[tuple[str, list[str]]]:
    """Yields the registry's URL, and a list to which the path of each request is added."""
    paths: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            paths.append(self.path)
            status, body = respond(self.command, self.path, self.rfile.read(int(self.headers["Content-Length"] or 0)))
            self.send_response(status)
            self.send_header("Content-Type", MEDIA_TYPE)
            self.end_headers()
            self.wfile.write(body.encode())

        do_POST = do_DELETE = do_GET

        def log_message(self, *_: object) -> None:
            pass

    with real() if PYTHON else recorded() as respond, HTTPServer(("127.0.0.1", 0), Handler) as front:
        threading.Thread(target=front.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{front.server_port}", paths
        finally:
            front.shutdown()
