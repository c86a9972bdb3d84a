"""What the checks share: a server with a listener for Kafka, commands, and confluent-kafka's clients."""

import contextlib
import logging
import os
import signal
import socket
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import confluent_kafka as ck
from confluent_kafka.admin import AdminClient
from nodes import Nodes, wait_until

ROOT = Path(__file__).resolve().parents[2]
SHARED = Path(os.environ.get("PROGLOG_SHARED", ROOT.parent / "shared"))
HTTP, GRPC, KAFKA = (Nodes(Path()).address("a", protocol) for protocol in ("http", "grpc", "kafka"))
NODE_FLAGS = ["--kafka-addr={kafka}", "--election-timeout=600ms"]
WAIT = 60


def run(words: str, stdin: str = "") -> str:
    command = ["bash", "-euo", "pipefail", "-c", words]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, f"{words}: exit {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def get(path: str) -> str:
    with urllib.request.urlopen(f"http://{HTTP}{path}", timeout=WAIT) as response:
        return response.read().decode()


def listens(address: str) -> bool:
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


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
    addresses = f"--http-addr {HTTP} --grpc-addr {GRPC} --kafka-addr {KAFKA}"
    with background(f"proglog -d data serve {addresses} {flags} >>served 2>&1") as process:
        try:
            wait_until("the server listens", lambda: listens(KAFKA) or process.poll() is not None)
            yield process
        except Exception:
            print(*Path("served").read_text().splitlines()[-15:], sep="\n")
            raise
    assert process.returncode in (0, -signal.SIGKILL), Path("served").read_text()


def settings(more: dict[str, object]) -> dict[str, object]:
    """Keyword arguments have `_` for `.`."""
    named = {name if name.endswith("_cb") else name.replace("_", "."): value for name, value in more.items()}
    return {"bootstrap.servers": KAFKA, "logger": logging.getLogger(), **named}


def admin_client(**more: object) -> AdminClient:
    return AdminClient(settings(more))


def consumer(group: str, **more: object) -> contextlib.closing[ck.Consumer]:
    return contextlib.closing(ck.Consumer(settings({"group_id": group, "auto_offset_reset": "earliest", **more})))


def produce(topic: str, records: list[dict[str, object]], **more: object) -> list[int]:
    """Returns the offsets, or raises the first error."""
    producer, reports = ck.Producer(settings(more)), []
    for record in records:
        producer.produce(topic, **record, on_delivery=lambda error, message: reports.append((error, message.offset())))
    assert producer.flush(WAIT) == 0
    for error, _ in reports:
        if error:
            raise ck.KafkaException(error)
    return [offset for _, offset in reports]


def take(member: ck.Consumer, count: int) -> list[ck.Message]:
    messages: list[ck.Message] = []

    def has_all() -> bool:
        for message in member.consume(count - len(messages), 0.1):
            if message.error():
                raise ck.KafkaException(message.error())
            messages.append(message)
        return len(messages) == count

    wait_until(f"{count} records are consumed", has_all)
    return messages


def consume(topic: str, count: int, group: str = "readers", **more: object) -> list[ck.Message]:
    with consumer(group, **more) as member:
        member.subscribe([topic])
        return take(member, count)


def result(futures: dict[object, object]) -> object:
    """The result of an admin call about one thing."""
    (future,) = futures.values()
    return future.result(WAIT)


def expect_error(name: str, call: Callable[[], object], words: str = "") -> None:
    try:
        call()
    except ck.KafkaException as exception:
        error = exception.args[0]
        assert (error.name(), words in error.str()) == (name, True), error
    else:
        raise AssertionError(f"no {name}")
