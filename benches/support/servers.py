"""How benchmarks start proglog: as a standalone server, as one node with a WAL, or as three nodes."""

import itertools
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.client import HTTPConnection
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests" / "python"))
from nodes import NAMES, PROTOCOLS, Nodes, running, wait_until  # noqa: E402

WITH_KAFKA = "--kafka-addr={kafka}"
# A server is ready after a few milliseconds.
READY_PAUSE_SECONDS = 0.001


class Servers(Nodes):
    """`n_nodes` is 0 for a standalone server. Each set has ports of its own, so that earlier ones can keep running."""

    first_ports = itertools.cycle(range(20000, 30000, 10 * len(NAMES)))

    def __init__(self, binary: str, folder: Path, n_nodes: int = 0) -> None:
        super().__init__(folder)
        self.binary = binary
        self.n_nodes = n_nodes
        self.names = NAMES[: n_nodes or 1]
        self.first_port = next(self.first_ports)

    def address(self, name: str, protocol: str) -> str:
        return f"{self._host}:{self.first_port + 10 * NAMES.index(name) + PROTOCOLS.index(protocol)}"

    def start_all(self, *flags: str) -> None:
        """Starts the servers that don't run, and waits until all are ready."""
        for name in self.names:
            if name in self.processes:
                continue
            if self.n_nodes == 0:
                self.serve(name, self.binary, *flags)
            elif self.n_nodes == 1:
                self.start_single_node(name, *flags)
            else:
                self.start(name, self.binary, *flags)
        wait_until("proglog is ready", lambda: all(map(self.is_ready, self.names)), READY_PAUSE_SECONDS)

    def start_single_node(self, name: str, *flags: str) -> None:
        """Makes a new directory, and turns it into a cluster of one node."""
        for words in ["append"], ["cluster", "init", f"--node-name={name}"]:
            command = [self.binary, "-q", "-d", self.folder / name, *words]
            subprocess.run(command, input=b"x", check=True, stdout=subprocess.DEVNULL)
        self.serve(name, self.binary, f"--node-name={name}", "--peer-addr={peer}", *flags)

    def is_ready(self, name: str) -> bool:
        assert self.processes[name].poll() is None, "proglog has exited"
        return self.call(name, "GET", "/readyz")[0] == 200

    def pids(self) -> list[int]:
        return [process.pid for process in self.processes.values()]

    def connect(self) -> HTTPConnection:
        """A connection to the first server, which stays open between requests."""
        return HTTPConnection(self.address("a", "http"))


def status_of(connection: HTTPConnection, method: str, path: str, body: bytes | None = None) -> int:
    connection.request(method, path, body)
    response = connection.getresponse()
    response.read()
    return response.status


@contextmanager
def scratch() -> Iterator[Path]:
    """Yields a temporary directory in PROGLOG_BENCH_DIR."""
    with tempfile.TemporaryDirectory(dir=os.environ.get("PROGLOG_BENCH_DIR")) as folder:
        yield Path(folder).resolve()


def enter_scratch_directory(stack: ExitStack) -> None:
    """Makes such a directory the current one, and the place of all servers."""
    folder = stack.enter_context(scratch())
    os.environ["PROGLOG_BENCH_DIR"] = str(folder)
    os.chdir(folder)


@contextmanager
def new_servers(binary: str, n_nodes: int, *flags: str) -> Iterator[Servers]:
    """Yields ready servers without records. In the end it kills them, and removes their directories."""
    with scratch() as folder, running(Servers(binary, folder, n_nodes)) as servers:
        servers.start_all("--quiet", *flags)
        yield servers


@contextmanager
def server_in(folder: Path, binary: str, *flags: str) -> Iterator[Servers]:
    """Yields a ready standalone server of the directory `folder/a`. In the end it stops the server cleanly."""
    with running(Servers(binary, folder)) as server:
        server.start_all("--quiet", *flags)
        yield server
        server.stop("a")
