"""Commands, and a standalone server at addresses of this process."""

import contextlib
import signal
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from nodes import Nodes, wait_until

HTTP, GRPC, KAFKA = (Nodes(Path()).address("a", protocol) for protocol in ("http", "grpc", "kafka"))


def run(words: str, stdin: str = "") -> str:
    command = ["bash", "-euo", "pipefail", "-c", words]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, f"{words}: exit {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def get(path: str) -> str:
    with urllib.request.urlopen(f"http://{HTTP}{path}", timeout=60) as response:
        return response.read().decode()


def listens(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def is_ready(http_address: str) -> bool:
    """Whether /readyz responds with 200. An open port isn't enough, since a server listens before its logs are open."""
    try:
        with urllib.request.urlopen(f"http://{http_address}/readyz", timeout=60):
            return True
    except OSError:
        return False


@contextlib.contextmanager
def background(words: str) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a command, and stops it with SIGTERM."""
    with subprocess.Popen(["bash", "-c", f"exec {words}"]) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextlib.contextmanager
def server(flags: str = "") -> Iterator[subprocess.Popen[bytes]]:
    """Serves the directory `data`. The server's messages are in `served`."""

    def n_starts() -> int:
        return Path("served").read_text().count("serving data: ")

    Path("served").touch()
    addresses, n_before = f"--http-addr {HTTP} --grpc-addr {GRPC}", n_starts()
    with background(f"proglog -d data serve {addresses} {flags} >>served 2>&1") as process:
        try:
            wait_until("the server serves", lambda: n_starts() > n_before or process.poll() is not None)
            yield process
        except Exception:
            print(*Path("served").read_text().splitlines()[-15:], sep="\n")
            raise
    assert process.returncode in (0, -signal.SIGKILL), Path("served").read_text()
