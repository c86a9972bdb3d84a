"""The wheel in a new virtual environment, with the tests of docs/test-against.md as they are printed."""

import contextlib
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from nodes import wait_until
from programs import listens, run

ROOT = Path(__file__).resolve().parents[3]

# The test writes down its server's address, and then waits to be killed.
ENDLESS_TEST = """
import os, pathlib, signal

def test_waits(proglog_server):
    pathlib.Path("partial").write_text(proglog_server.kafka)
    os.rename("partial", "address")
    signal.pause()
"""

FAILING_TESTS = """
import pytest

def test_fails(proglog_server):
    assert not proglog_server.kafka

@pytest.mark.proglog_topics("orders:0")
def test_has_a_wrong_topic(proglog_server):
    pass
"""

TESTS_WITH_FLAGS = """
import socket, subprocess, pytest
from confluent_kafka import Producer
from proglog_server import program

def proglog(server, words):
    return subprocess.check_output([program(), *words.split(), "--server", server.grpc], input="tea", text=True)

@pytest.mark.parametrize("n_records", [1, 2])
def test_the_run_shares_a_server(proglog_session_server, n_records):
    proglog(proglog_session_server, "append --topic orders")
    assert proglog(proglog_session_server, "read --topic orders").split() == ["tea"] * n_records

@pytest.mark.proglog_flags("--kafka-partitions", "3", "--topic", "mails")
def test_flags_apply(proglog_server):
    producer = Producer({"bootstrap.servers": proglog_server.kafka})
    assert producer.list_topics("other", timeout=30).topics["other"].error
    topics = producer.list_topics(timeout=30).topics
    assert {name: len(topic.partitions) for name, topic in topics.items()} == {"orders": 6, "mails": 3}

def test_an_outage_changes_nothing(proglog_server):
    addresses = repr(proglog_server)
    proglog(proglog_server, "append")
    proglog(proglog_server, "topics delete orders --yes")
    proglog_server.stop()
    with pytest.raises(ConnectionError):
        socket.create_connection(tuple(proglog_server.kafka.split(":")))
    proglog_server.start()
    assert repr(proglog_server) == addresses
    assert proglog(proglog_server, "read").split() == ["tea"]
    assert "orders" not in proglog(proglog_server, "topics list")
"""


def pack_wheel() -> None:
    """Puts the wheel into the current directory, and takes the bare program off the path."""
    if "PROGLOG_WHEEL" in os.environ:
        run(f"cp {os.environ['PROGLOG_WHEEL']} .")
    else:
        run(f'{ROOT}/deploy/licenses licenses && {ROOT}/deploy/wheel proglog licenses "$(rustc --print host-tuple)" .')
    os.remove("proglog")


def blocks(language: str) -> list[str]:
    found = re.findall(rf"^```{language}\n(.*?)^```$", (ROOT / "docs/test-against.md").read_text(), re.S | re.M)
    assert found, f"the guide has no block of {language}"
    return found


def install(packages: str) -> str:
    """Creates a virtual environment, and returns the start of a line of the shell that uses it."""
    os.mkdir("tmp")
    activate = f"export TMPDIR=$PWD/tmp NODE_PATH={ROOT}/target/node/node_modules; . venv/bin/activate;"
    run(f"{sys.executable} -m venv venv")
    run(f"{activate} pip install --quiet --constraint {ROOT}/.ci/requirements.txt {packages}")
    return activate


def directories() -> list[Path]:
    return list(Path("tmp").glob("proglog-dev-*"))


@contextlib.contextmanager
def killed(line: str) -> Iterator[None]:
    """Runs a command until it has written the address of its server, kills it, and waits for the server to go."""
    with subprocess.Popen(["bash", "-c", line], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        try:
            wait_until("the server runs", Path("address").exists)
            address = Path("address").read_text().strip()
            assert listens(address) and len(directories()) == 1
        finally:
            process.kill()
        wait_until("the server has gone", lambda: not listens(address))
        os.remove("address")
        yield


def check_wheel() -> None:
    pack_wheel()
    # MoviePy's `proglog` has a module of that name.
    activate = install("./proglog_server-*.whl proglog==0.1.12 pytest confluent-kafka")
    assert run(f"{activate} command -v proglog") == f"{os.getcwd()}/venv/bin/proglog\n"
    run(f"{activate} python -c 'from proglog import ProgressBarLogger'")

    for name, text in zip(["test_orders.py", "restart.py"], blocks("python"), strict=True):
        Path(name).write_text(text)
    Path("orders.test.cjs").write_text(*blocks("js"))
    printed = "".join(run(f"{activate} {commands}") for commands in blocks("sh"))
    for expected in "orders~5", "1 passed", "pass 1":
        assert expected in printed, printed

    # The fixture finds the program although the environment isn't activated.
    Path("test_failing.py").write_text(FAILING_TESTS)
    printed = run("TMPDIR=$PWD/tmp venv/bin/pytest test_failing.py || true")
    assert "1 failed, 1 error" in printed and "not a number of partitions" in printed, printed
    assert not directories()

    # Nothing on the path is needed, such as `cat`.
    Path("pytest.ini").write_text(*blocks("ini"))
    Path("test_flags.py").write_text(TESTS_WITH_FLAGS)
    assert "4 passed" in run("TMPDIR=$PWD/tmp PATH= venv/bin/pytest test_flags.py")
    assert not directories()

    Path("test_endless.py").write_text(ENDLESS_TEST)
    with killed(f"{activate} exec pytest test_endless.py"):
        wait_until("the directory is removed", lambda: not directories())
    command = "echo $KAFKA_BOOTSTRAP_SERVERS >partial; mv partial address; exec cat"
    with killed(f"{activate} exec proglog -q dev -- sh -c '{command}'"):
        pass

    run(f"{activate} pip uninstall --yes pytest && python restart.py")
    run(f"{activate} pip uninstall --yes proglog-server && python -c 'from proglog import ProgressBarLogger'")
    assert not Path("venv/bin/proglog").exists()


def check_uvx() -> None:
    pack_wheel()
    activate = install("uv==0.14.0")
    command = "uvx --from ./proglog_server-*.whl proglog dev --topic orders:6 -- proglog topics describe orders"
    assert "orders~5" in run(f"{activate} UV_CACHE_DIR=$PWD/cache UV_TOOL_DIR=$PWD/tools {command}")
