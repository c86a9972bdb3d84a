"""The pytest fixture `proglog_server`, which gives a test an empty server of its own."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from importlib import metadata

import pytest


@dataclass(frozen=True)
class Server:
    """The addresses of a running server, each as HOST:PORT."""

    kafka: str
    http: str
    grpc: str


def program() -> str:
    """Returns the path of the program that came with this package, which may not be on PATH."""
    (path,) = (file for file in metadata.files("proglog-server") or [] if file.name == "proglog")
    return str(path.locate())


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "proglog_topics(*topics): topics for proglog_server to create, such as orders:6")


@pytest.fixture
def proglog_server(request: pytest.FixtureRequest) -> Iterator[Server]:
    """Runs `proglog dev` during a test. The marker `proglog_topics("orders:6")` creates topics first."""
    topics = [f"--topic={topic}" for marker in request.node.iter_markers("proglog_topics") for topic in marker.args]
    # The server stops when `cat` has read all of its input. That pipe is closed when pytest ends, even by SIGKILL.
    command = [program(), "dev", "--output=json", *topics, "--", "cat"]
    # In a session of its own, the server outlasts a Ctrl-C, so that other fixtures can still use it to clean up.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        try:
            assert process.stdout is not None
            line = process.stdout.readline()
            if not line:
                pytest.fail(f"proglog dev exited with code {process.wait()}; see its stderr", pytrace=False)
            addresses = json.loads(line)
            yield Server(kafka=addresses["kafka"], http=addresses["http"], grpc=addresses["grpc"])
        finally:
            # Closing the pipe wouldn't be enough, since a process that the test has forked may hold it, too.
            process.terminate()
