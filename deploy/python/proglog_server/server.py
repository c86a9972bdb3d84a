"""Runs `proglog dev` for a test, so that it ends with the test's process, even if that is killed."""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from importlib import metadata

# The command that `proglog dev` runs. When it ends, the server stops. One byte of input asks for that. If the input
# ends without one, the test's process has died, and can't remove its temporary directory any more.
WATCHER = """
import sys
if not sys.stdin.buffer.read(1):
    import shutil
    shutil.rmtree(sys.argv[1], ignore_errors=True)
"""

# The listeners whose addresses the server prints. Each has a flag, such as --external-kafka-addr.
LISTENERS = ("kafka", "http", "grpc", "external_kafka", "external_grpc", "health")


class ServerError(RuntimeError):
    """The server has failed. It has printed the reason to standard error."""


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


class DevServer(Server):
    """A context manager that runs `proglog dev` with these flags, and removes its records at the end.

    with DevServer("--topic=orders:6", "--no-kafka-auto-create") as server:
        producer = Producer({"bootstrap.servers": server.kafka})
    """

    def __init__(self, *flags: str | os.PathLike[str], **_fields: str) -> None:
        # Only `dataclasses.replace` passes fields. A server's addresses are set with flags.
        super().__init__(**{"kafka": "", "http": "", "grpc": "", **_fields})
        self._given_flags = [os.fspath(flag) for flag in flags]
        # The paths in flags keep their meaning, even if a test changes its directory before a restart.
        self._working_directory = os.getcwd()
        self._next_flags: list[str] = []
        self._directory: str | None = None
        self._process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> DevServer:
        self._directory = tempfile.mkdtemp(prefix="proglog-dev-")
        self._next_flags = self._given_flags
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.stop()
        finally:
            if self._directory is not None:
                shutil.rmtree(self._directory, ignore_errors=True)
            self._directory = None

    def restart(self) -> None:
        """Stops the server, and starts it again on the same ports, with its topics, records and groups."""
        self.stop()
        self.start()

    def stop(self) -> None:
        """Stops the server until `start` is called, as in an outage. Raises `ServerError` if it has failed."""
        process = self._process
        if process is None:
            return
        self._process = None
        # Closing the pipe wouldn't be enough, since a process that the test has forked may hold it, too.
        process.communicate(b".")
        if process.returncode != 0:
            raise ServerError(f"proglog dev exited with code {process.returncode}; see its stderr")

    def start(self) -> None:
        """Starts the server after `stop`, and returns when it is ready."""
        if self._directory is None or self._process is not None:
            raise RuntimeError("start() needs a server that was stopped within `with DevServer() as server:`")
        # If a flag is given twice, the last one counts.
        flags = [f"--dir={self._directory}/data", *self._next_flags, "--output=json"]
        self._process = process = subprocess.Popen(
            [program(), "dev", *flags, "--", sys.executable, "-S", "-c", WATCHER, self._directory],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=self._working_directory,
            env={**os.environ, "TMPDIR": self._directory},
            # In a session of its own, the server outlasts a Ctrl-C, so that a test can still use it to clean up.
            start_new_session=True,
        )
        assert process.stdout is not None
        line = process.stdout.readline()
        if not line:
            self.stop()
            raise ServerError("proglog dev ended before it was ready")
        addresses = json.loads(line)
        super().__init__(kafka=addresses["kafka"], http=addresses["http"], grpc=addresses["grpc"])
        ports = [f"--{name.replace('_', '-')}-addr={addresses[name]}" for name in LISTENERS if addresses.get(name)]
        self._next_flags = _without_topics(self._given_flags) + ports


def _without_topics(flags: list[str]) -> list[str]:
    """Leaves out `--topic`, so that a restart doesn't undo what a test has done to its topics."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--topic")
    return parser.parse_known_args(flags)[1]
