"""A proxy on loopback in front of SeaweedFS, which can be absent, hang, or drop a header."""

import contextlib
import http.client
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from seaweed import HOST, KEYS, REGION, Seaweed

FORWARDED = {"content-md5", "content-type", "if-match", "if-none-match", "range"}


class Proxy(ThreadingHTTPServer):
    def __init__(self, s3: Seaweed) -> None:
        # A port that is bound stays reserved, and refuses connections until `listen` is called.
        super().__init__((HOST, 0), Handler, bind_and_activate=False)
        self.server_bind()
        self.s3 = s3
        self.dropped_header = ""
        self.is_responding = threading.Event()
        self.is_responding.set()

    def variables(self) -> dict[str, str]:
        return {**self.s3.variables(), "AWS_ENDPOINT_URL": f"http://{HOST}:{self.server_port}"}

    @contextlib.contextmanager
    def listen(self) -> Iterator[None]:
        self.server_activate()
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield
        finally:
            self.is_responding.set()
            self.shutdown()


class Handler(BaseHTTPRequestHandler):
    server: Proxy

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.is_responding.wait()
        names = FORWARDED - {self.server.dropped_header.lower()}
        headers = {name: value for name, value in self.headers.items() if name.lower() in names}
        # The client's signature covers the dropped header, so the proxy signs the request again.
        request = AWSRequest(self.command, f"http://{self.server.s3.address}{self.path}", headers, body)
        S3SigV4Auth(Credentials(*KEYS["writer"]), "s3", REGION).add_auth(request)
        connection = http.client.HTTPConnection(self.server.s3.address)
        # The client may have given up meanwhile.
        with contextlib.closing(connection), contextlib.suppress(ConnectionError):
            connection.request(self.command, self.path, body, dict(request.headers))
            self.respond(connection.getresponse())

    do_GET = do_PUT = do_POST = do_DELETE = forward

    def respond(self, response: http.client.HTTPResponse) -> None:
        body = response.read()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
