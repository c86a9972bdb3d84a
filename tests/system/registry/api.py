"""What the checks share: a server with a registry, and plain requests to it."""

import contextlib
import http.client
import json
import subprocess
from typing import Any

import broker
from programs import HTTP

URL = f"http://{HTTP}"
MEDIA_TYPE = "application/vnd.schemaregistry.v1+json"


def server(flags: str = "") -> contextlib.AbstractContextManager[subprocess.Popen[bytes]]:
    return broker.server(f"--registry {flags}")


def call(method: str, path: str, body: object = None, address: str = HTTP) -> tuple[int, Any]:
    """Returns the status and the parsed body of the response."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=broker.WAIT)) as connection:
        connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": MEDIA_TYPE})
        response = connection.getresponse()
        return response.status, json.loads(response.read())


def ok(method: str, path: str, body: object = None, address: str = HTTP) -> Any:  # noqa: ANN401
    """Returns the parsed body of a response that has to be a success."""
    status, answer = call(method, path, body, address)
    assert status == 200, f"{method} {path} {body}: {status} {answer}"
    return answer


def register(subject: str, schema: str, schema_type: str = "AVRO", **more: object) -> int:
    """Returns the id."""
    return ok("POST", f"/subjects/{subject}/versions", {"schema": schema, "schemaType": schema_type, **more})["id"]
