"""Three nodes as processes on loopback, for scripts that compare or mix versions of the program."""

import contextlib
import http.client
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

NAMES = "abc"
PROTOCOLS = ["http", "grpc", "peer", "kafka", "external-kafka"]
TIMEOUT_SECONDS = 120


def wait_until(what: str, condition: Callable[[], object], pause_seconds: float = 0.01) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(pause_seconds)


class Nodes:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        # An address of this process alone, so that fixed ports are free.
        self._host = f"127.{99 - (os.getpid() >> 16)}.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"

    def address(self, name: str, protocol: str) -> str:
        return f"{self._host}:{20000 + 10 * NAMES.index(name) + PROTOCOLS.index(protocol)}"

    def all(self, protocol: str) -> str:
        return ",".join(self.address(name, protocol) for name in NAMES)

    def start(self, name: str, binary: str, *flags: str) -> None:
        """A flag may name an address of the node, as in `--kafka-addr={kafka}`."""
        initial = ",".join(f"{each}={self.address(each, 'peer')}" for each in NAMES)
        self.serve(name, binary, "--node-name", name, "--initial-nodes", initial, *flags)

    def serve(self, name: str, binary: str, *flags: str) -> None:
        """Like `start`, for a server that is standalone unless the flags make it a node."""
        flags = [flag.format_map({each: self.address(name, each) for each in PROTOCOLS}) for flag in flags]
        command = [binary, "-d", self.folder / name, "serve", *flags]
        command += ["--http-addr", self.address(name, "http"), "--grpc-addr", self.address(name, "grpc")]
        with open(self.folder / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log)

    def stop(self, name: str, signal: int = 15) -> None:
        process = self.processes.pop(name)
        process.send_signal(signal)
        process.wait()

    def call(self, name: str, method: str, path: str, body: str | None = None) -> tuple[int, bytes]:
        """The status is 0 if there is no response."""
        connection = http.client.HTTPConnection(self.address(name, "http"), timeout=TIMEOUT_SECONDS)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            is_json = isinstance(body, str) and path.endswith("/truncate")
            connection.request(method, path, body, {"Content-Type": "application/json"} if is_json else {})
            response = connection.getresponse()
            return response.status, response.read()
        return 0, b""

    def wait_ready(self, names: str = NAMES) -> None:
        wait_until(f"{names} is ready", lambda: all(self.call(name, "GET", "/readyz")[0] == 200 for name in names))

    def leader(self) -> str:
        """The node that says of itself that it leads."""

        def leads(name: str) -> bool:
            status, body = self.call(name, "GET", "/v1/servers")
            servers = json.loads(body)["servers"] if status == 200 else []
            return any(server["id"] == name and server["is_leader"] for server in servers)

        found: list[str] = []
        wait_until("a node leads", lambda: found.extend(filter(leads, self.processes)) or found)
        return found[0]


@contextlib.contextmanager
def running(nodes: Nodes) -> Iterator[Nodes]:
    """Kills the nodes at the end. After a failure, it prints their last messages."""
    try:
        yield nodes
    except Exception:
        for log in sorted(nodes.folder.glob(f"[{NAMES}].log")):
            print(f"{log.stem} said:", *log.read_text().splitlines()[-15:], sep="\n    ")
        raise
    finally:
        for name in list(nodes.processes):
            nodes.stop(name, 9)


@contextlib.contextmanager
def cluster(binary: str, *flags: str) -> Iterator[Nodes]:
    """Yields three ready nodes. PROGLOG_BENCH_DIR names a directory for them."""
    parent = os.environ.get("PROGLOG_BENCH_DIR")
    with tempfile.TemporaryDirectory(dir=parent) as folder, running(Nodes(Path(folder))) as nodes:
        for name in NAMES:
            nodes.start(name, binary, *flags)
        nodes.wait_ready()
        yield nodes
