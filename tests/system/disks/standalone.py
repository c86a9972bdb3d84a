"""A standalone server whose disk is full."""

import contextlib
import json
import os
import shutil
import subprocess
from pathlib import Path

from nodes import wait_until
from small_disks import BINARY, MIB, SmallDisks


def check_a_truncation_that_frees_the_disk_keeps_the_producers() -> None:
    server = SmallDisks(Path.cwd())
    addresses = [f"--{each}-addr={server.address('a', each)}" for each in ("http", "grpc")]

    def start() -> None:
        command = [BINARY, "-d", "a/data", "serve", "--segment-bytes=1MiB", *addresses]
        server.processes["a"] = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        server.wait_ready("a")

    def append(key: str) -> int:
        url = f"http://{server.address('a', 'http')}/v1/logs/orders/records"
        response = subprocess.check_output(["curl", "-sf", url, "-H", f"Idempotency-Key: {key}", "-d", "paid"])
        return json.loads(response)["first_offset"]

    with contextlib.ExitStack() as cleanup:
        os.mkdir("a")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "none", "a"], check=True)
        cleanup.callback(subprocess.run, ["umount", "a"])
        cleanup.callback(lambda: [server.stop(name, 9) for name in list(server.processes)])
        start()
        assert server.call("a", "PUT", "/v1/logs/orders")[0] == 201
        # The table is saved at the first key.
        assert [append("saved"), append("unsaved")] == [0, 1]
        for _ in range(4):
            assert server.append("a", "orders", MIB)[0] == 201
        server.take_bytes("a")
        status, body = server.call("a", "POST", "/v1/logs/orders/truncate", '{"before":3500}')
        assert status == 200 and json.loads(body)["lowest_offset"] > 1, body
        server.stop("a", 9)
        os.remove("a/other-data")
        start()
        assert [append("saved"), append("unsaved")] == [0, 1]


def check_reserved_space_is_small_and_is_given_back() -> None:
    server = SmallDisks(Path.cwd())
    logs = [f"log{number}" for number in range(8)]

    def reserved_bytes() -> int:
        stores = (path.stat() for path in Path("a/data/logs").glob("*/*.store"))
        return sum(512 * store.st_blocks - store.st_size for store in stores)

    with contextlib.ExitStack() as cleanup:
        os.mkdir("a")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "none", "a"], check=True)
        cleanup.callback(subprocess.run, ["umount", "a"])
        cleanup.callback(lambda: [server.stop(name, 9) for name in list(server.processes)])
        addresses = [f"--{each}-addr={server.address('a', each)}" for each in ("http", "grpc")]
        command = [BINARY, "-d", "a/data", "serve", *addresses]
        with open("a.log", "wb") as said:
            server.processes["a"] = subprocess.Popen(command, stdout=said, stderr=said)
        server.wait_ready("a")
        for log in logs:
            assert server.call("a", "PUT", f"/v1/logs/{log}")[0] == 201
            assert all(server.append("a", log, MIB)[0] == 201 for _ in range(3))
        assert 4 * MIB < reserved_bytes() < 8 * MIB, reserved_bytes()
        # The disk is then 97 % full, but less than 92 % without the reserved space.
        server.take_bytes("a", shutil.disk_usage("a").free - 2 * MIB)
        wait_until("the space is given back", lambda: reserved_bytes() < MIB)
        assert server.append("a", logs[0], 1000)[0] == 201
        assert "READ-ONLY" not in Path("a.log").read_text()
