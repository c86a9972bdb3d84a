"""SeaweedFS, a real S3 server, on loopback with made-up keys. `.ci/install seaweedfs` installs it."""

import contextlib
import json
import os
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from nodes import wait_until

WEED = Path(__file__).resolve().parents[2] / "target/seaweedfs/bin/weed"
HOST = "127.0.0.1"
BUCKET = "backups"
REGION = "us-east-1"
# The access key and the secret key of each identity.
KEYS = {
    "writer": ("MADEUPWRITERKEY", "made-up-secret-of-the-writer"),
    "reader": ("MADEUPREADERKEY", "made-up-secret-of-the-reader"),
}
# Only an administrator may create a bucket.
ACTIONS = {"writer": ["Admin", "Read", "Write", "List"], "reader": ["Read", "List"]}
PARTS = ["master", "volume", "filer", "s3"]
PORTS = [f"{part}.port{kind}" for part in PARTS for kind in ("", ".grpc")]


def free_ports(count: int) -> list[int]:
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


class Seaweed:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._ports = dict(zip(PORTS, free_ports(len(PORTS)), strict=True))
        self.address = f"{HOST}:{self._ports['s3.port']}"
        self.process: subprocess.Popen[bytes] | None = None

    def url(self, prefix: str) -> str:
        return f"s3://{BUCKET}/{prefix}"

    def variables(self, identity: str = "writer") -> dict[str, str]:
        """The `AWS_*` variables with which the program reaches this server."""
        key, secret = KEYS[identity]
        place = {"AWS_ENDPOINT_URL": f"http://{self.address}", "AWS_REGION": REGION}
        return {**place, "AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}

    def start(self) -> None:
        identities = [
            {"name": name, "credentials": [{"accessKey": key, "secretKey": secret}], "actions": ACTIONS[name]}
            for name, (key, secret) in KEYS.items()
        ]
        (self.folder / "s3.json").write_text(json.dumps({"identities": identities}))
        command = [WEED, "server", "-dir=.", f"-ip={HOST}", f"-ip.bind={HOST}", "-master.telemetry=false"]
        command += ["-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=100"]
        command += ["-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]
        command += [f"-{name}={port}" for name, port in self._ports.items()]
        command += [f"-{part}.localSocket={self.folder}/{part}.sock" for part in ("filer", "s3")]
        # SeaweedFS would take keys in its environment for another identity.
        with open(self.folder / "server.log", "ab") as log, environment({}):
            self.process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)
        wait_until("SeaweedFS stores an object", self._is_ready)

    def _is_ready(self) -> bool:
        assert self.process.poll() is None, (self.folder / "server.log").read_text()[-3000:]
        # The status is 409 if the bucket is there already.
        return self.request("PUT", "")[0] in (200, 409) and self.request("PUT", "/ready", b"ready")[0] == 200

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None
        # No flag moves these sockets.
        for part in PARTS:
            Path(f"/tmp/seaweedfs-{part}-grpc-{self._ports[f'{part}.port.grpc']}.sock").unlink(missing_ok=True)

    def request(self, method: str, path: str, body: bytes = b"") -> tuple[int, bytes]:
        """Sends a request for `/BUCKET{path}` as the writer. The status is 0 if there is no response."""
        command = ["curl", "--silent", "--noproxy", "*", "--max-time", "60", "--write-out", "%{http_code}"]
        command += ["--aws-sigv4", f"aws:amz:{REGION}:s3", "--user", ":".join(KEYS["writer"])]
        command += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--request", method]
        command += ["--header", "Content-Type: application/octet-stream", "--data-binary", "@-"] if body else []
        output = subprocess.run([*command, f"http://{self.address}/{BUCKET}{path}"], input=body, capture_output=True)
        return int(output.stdout[-3:]), output.stdout[:-3]


@contextlib.contextmanager
def environment(variables: dict[str, str]) -> Iterator[None]:
    """Makes these the only `AWS_*` variables of this process, and so of the programs that it starts."""

    def replace(new: dict[str, str]) -> dict[str, str]:
        old = {name: os.environ.pop(name) for name in list(os.environ) if name.startswith("AWS_")}
        os.environ.update(new)
        return old

    before = replace(variables)
    try:
        yield
    finally:
        replace(before)


@contextlib.contextmanager
def seaweed(kind: type[Seaweed] = Seaweed) -> Iterator[Seaweed]:
    """Yields a server with a bucket. Programs that are started meanwhile inherit the writer's variables.

    SeaweedFS 4.18 delays further uploads until 15 s after its start. PROGLOG_BENCH_DIR names a directory for its data.
    """
    with tempfile.TemporaryDirectory(dir=os.environ.get("PROGLOG_BENCH_DIR")) as folder:
        server = kind(Path(folder).resolve())
        try:
            server.start()
            with environment(server.variables()):
                yield server
        finally:
            server.stop()
