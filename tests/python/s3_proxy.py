"""A proxy on loopback in front of SeaweedFS. The proxy counts requests, and can be absent, slow, or hang."""

import http.client
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from seaweed import HOST, Seaweed

TIMEOUT_SECONDS = 120
PACKS, INCREMENTS, MANIFESTS, ROOT = "logs", "increments", "manifests", "root"


@dataclass
class Request:
    # GET, PUT, LIST or DELETE, by which S3 sets its prices.
    method: str
    # The first part of the key after the backup's prefix, such as `PACKS`.
    kind: str
    began: float
    # The size of both bodies.
    n_bytes: int
    # It is 0 until the S3 server has responded.
    status: int = 0


class Requests(list[Request]):
    def of(self, method: str, kind: str | None = None) -> "Requests":
        return Requests(each for each in self if each.method == method and kind in (None, each.kind))

    def megabytes(self) -> float:
        return sum(each.n_bytes for each in self) / 1e6

    def commits(self) -> "Requests":
        """A cycle is committed when it has replaced the root."""
        return Requests(each for each in self.of("PUT", ROOT) if each.status == 200)


class Proxy(ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self, s3: Seaweed) -> None:
        # A port that is bound stays reserved, and refuses connections until `listen` is called.
        super().__init__((HOST, 0), Forwarder, bind_and_activate=False)
        self.server_bind()
        self.s3 = s3
        self.delay_seconds = 0.0
        # While this is cleared, all requests hang.
        self.is_responding = threading.Event()
        self.is_responding.set()
        self.requests = Requests()

    def variables(self) -> dict[str, str]:
        return {**self.s3.variables(), "AWS_ENDPOINT_URL": f"http://{HOST}:{self.server_port}"}

    @contextmanager
    def listen(self) -> Iterator[None]:
        self.server_activate()
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield
        finally:
            self.shutdown()

    def forwarded_headers(self, request: BaseHTTPRequestHandler, body: bytes) -> dict[str, str]:
        # The signature covers the header Host, so that stays as it is.
        return dict(request.headers)

    def count_anew(self) -> Requests:
        """Returns the list that gets all requests from now until the next call."""
        self.requests = Requests()
        return self.requests


class Forwarder(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    def handle(self) -> None:
        # A server under test is killed with requests in flight.
        with suppress(ConnectionError):
            super().handle()

    def forward(self) -> None:
        n_bytes = int(self.headers.get("Content-Length", 0))
        request = Request(*self.method_and_kind(), time.monotonic(), n_bytes)
        self.server.requests.append(request)
        if len(body := self.rfile.read(n_bytes)) < n_bytes:
            raise ConnectionAbortedError
        self.server.is_responding.wait()
        time.sleep(self.server.delay_seconds)
        with closing(http.client.HTTPConnection(self.server.s3.address, timeout=TIMEOUT_SECONDS)) as upstream:
            upstream.request(self.command, self.path, body, self.server.forwarded_headers(self, body))
            response = upstream.getresponse()
            body = response.read()
        request.n_bytes += len(body)
        request.status = response.status
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_POST = do_DELETE = forward

    def method_and_kind(self) -> tuple[str, str]:
        """An object's path is /BUCKET/PREFIX/KIND/... Listings and deletions of several objects name the bucket."""
        match urlsplit(self.path).path.split("/"):
            case [_, _, _, kind, *_]:
                return self.command, kind
            case _:
                return "LIST" if self.command == "GET" else "DELETE", ""
