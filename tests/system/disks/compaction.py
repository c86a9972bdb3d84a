"""Compaction on a disk that is nearly full, or full of old values."""

import contextlib
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from nodes import NAMES, wait_until
from small_disks import BINARY, MIB, SmallDisks, small_disks


def run(*words: str, lines: str = "") -> str:
    return subprocess.run([BINARY, *words], input=lines, text=True, check=True, capture_output=True).stdout


def updates(n_records: int, n_keys: int) -> str:
    """Records of 50 kB."""
    return "".join(json.dumps({"key": f"k{n % n_keys}", "text": "x" * 50_000}) + "\n" for n in range(n_records))


def n_keys(*target: str) -> int:
    return len(run("--log", "table", "read", "--latest", "--format", "%k", *target).split())


@contextlib.contextmanager
def table_on_disk(n_records: int, n_keys: int, percent: int) -> Iterator[SmallDisks]:
    """Yields a stopped server with the logs `table` and `other`, on a disk of 32 MiB that is so full."""
    server = SmallDisks(Path.cwd())
    with contextlib.ExitStack() as cleanup:
        os.mkdir("a")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "none", "a"], check=True)
        cleanup.callback(subprocess.run, ["umount", "a"])
        cleanup.callback(lambda: [server.stop(name, 9) for name in list(server.processes)])
        run("-d", "a/data", "logs", "create", "table", "--compact")
        run("-d", "a/data", "logs", "create", "other")
        run("-d", "a/data", "--log", "table", "append", "--format", "json", lines=updates(n_records, n_keys))
        server.take_bytes("a", 32 * MIB * percent // 100 - shutil.disk_usage("a").used)
        yield server


def start(server: SmallDisks, *flags: str) -> None:
    addresses = [f"--{each}-addr={server.address('a', each)}" for each in ("http", "grpc")]
    with open("a.log", "ab") as log:
        command = [BINARY, "-d", "a/data", "serve", *addresses, *flags]
        server.processes["a"] = subprocess.Popen(command, stdout=log, stderr=log)
    wait_until("the server has started", lambda: server.call("a", "GET", "/startupz")[0] == 200)


def table_bytes(server: SmallDisks) -> int:
    status, body = server.call("a", "GET", "/v1/logs/table")
    return json.loads(body)["bytes"] if status == 200 else 1 << 40


def check_pack_needs_space_only_for_its_output() -> None:
    with table_on_disk(400, 4, 99):
        run("-d", "a/data", "pack")
        assert n_keys("-d", "a/data") == 4
        assert shutil.disk_usage("a").free > 16 * MIB


def check_a_server_frees_a_disk_that_is_full_of_old_values() -> None:
    with table_on_disk(400, 4, 99) as server:
        start(server)
        wait_until("appends resume", lambda: server.append("a", "other", 1000)[0] == 201)
        assert n_keys("-d", "a/data") == 4


def check_a_log_whose_append_met_a_full_disk_is_compacted() -> None:
    with table_on_disk(200, 4, 92) as server:
        start(server, "--disk-high=100")
        store = next(Path("a/data/logs").glob("table@*")) / "200.store"
        wait_until("the segment is sealed", store.exists)
        append = [BINARY, "--log", "table", "append", "--key", "k0", "--server", server.address("a", "grpc")]
        curl = ["curl", "-s", "-H", "X-Proglog-Key: k0", "--data-binary", "@-"]
        url = f"http://{server.address('a', 'http')}/v1/logs/table/records"
        assert b"disk_full" in subprocess.check_output([*curl, url], input=b"x" * 3 * MIB)
        wait_until("the log is compacted", lambda: table_bytes(server) < 4 * MIB)
        wait_until("an append", lambda: subprocess.run(append, input=b"v", capture_output=True).returncode == 0)
        assert n_keys("-d", "a/data") == 4


def check_a_pass_may_cross_the_high_watermark() -> None:
    with table_on_disk(41, 40, 91) as server:
        start(server, "--compact-delay=0s")

        def is_compacted() -> bool:
            assert server.call("a", "GET", "/readyz")[0] == 200
            return json.loads(server.call("a", "GET", "/v1/logs/table")[1]).get("removed") == 1

        wait_until("the log is compacted", is_compacted)
        assert server.append("a", "other", 1000)[0] == 201
        assert "READ-ONLY" not in Path("a.log").read_text()


def check_a_pass_that_would_leave_no_space_for_appends_fails() -> None:
    # The pack would fit, with 100 kB to spare.
    with table_on_disk(59, 58, 91) as server:
        start(server, "--compact-delay=0s")
        failures = re.compile(rb'^proglog_pack_failures_total{log="table"} [1-9]', re.MULTILINE)
        wait_until("the failure is counted", lambda: failures.search(server.call("a", "GET", "/metrics")[1]))
        assert server.append("a", "other", MIB)[0] == 201
        assert n_keys("-d", "a/data") == 58


def check_a_cluster_frees_disks_that_are_full_of_old_values() -> None:
    with small_disks(64, 64, 64) as nodes:
        servers = ["--server", nodes.all("grpc")]
        run("logs", "create", "table", "--compact", *servers)
        run("--log", "table", "append", "--format", "json", *servers, lines=updates(200, 4))
        nodes.wait_caught_up("table")
        for name in NAMES:
            nodes.take_bytes(name, shutil.disk_usage(name).free - 2 * MIB)
        for name in NAMES:
            wait_until(f"{name} has freed its disk", lambda name=name: nodes.used_percent(name) < 90)
        nodes.wait_resumed("small")
        assert n_keys(*servers) == 4


def check_a_disk_that_another_program_fills_removes_no_key() -> None:
    with table_on_disk(20, 20, 50) as server:
        run("-d", "a/data", "logs", "set", "table", "--retain-bytes=2MiB", "--yes")
        run("-d", "a/data", "--log", "table", "append", "--format", "json", lines=updates(100, 1))
        start(server, "--compact-delay=1h")
        target = "--server", server.address("a", "grpc")
        wait_until("the log fits its limit", lambda: table_bytes(server) < 2 * MIB)
        run("--log", "table", "cursors", "set", "reader", "120", "--hold", *target)
        for _ in range(10):
            run("--log", "table", "append", "--format", "json", *target, lines=updates(10, 1))
        # A full disk has no room to delete the hold, and a running server would compact as soon as it is gone.
        server.stop("a")
        run("-d", "a/data", "--log", "table", "cursors", "delete", "reader")
        server.take_bytes("a")
        start(server, "--compact-delay=1h")
        wait_until("appends are rejected", lambda: "rejected" in run("--log", "table", "info", *target))
        wait_until("info says why", lambda: "packing fails" in run("--log", "table", "info", *target))
        assert n_keys(*target) == 20, "keys are LOST"
        os.remove("a/other-data")
        wait_until("the log fits its limit", lambda: table_bytes(server) < 2 * MIB)
        assert n_keys(*target) == 20, "keys are LOST"
