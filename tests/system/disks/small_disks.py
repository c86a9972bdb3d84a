"""Three nodes, each on a small file system of its own."""

import contextlib
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from incompressible import incompressible_lines
from nodes import NAMES, Nodes, wait_until

MIB = 1 << 20
BINARY = "./proglog"


class SmallDisks(Nodes):
    def start(self, name: str) -> None:
        # A store preallocates as much as it has, up to the size of a segment.
        super().start(name, BINARY, "--segment-bytes=2MiB")

    def append(self, name: str, log: str, n_bytes: int) -> tuple[int, bytes]:
        # Records that compress would leave the WAL almost empty.
        lines = incompressible_lines(n_bytes, 1000)
        return self.call(name, "POST", f"/v1/logs/{log}/records?split=lines", lines)

    def store(self, log: str, n_mib: int) -> None:
        """Appends at least so much, and waits until the running nodes have it."""
        for _ in range(n_mib):
            wait_until("an append", lambda: self.append(self.leader(), log, MIB)[0] == 201)
        self.wait_caught_up(log)

    def wait_caught_up(self, log: str) -> None:
        def are_equal() -> bool:
            ends = {self.next_offset(name, log) for name in self.processes}
            return len(ends) == 1 and None not in ends

        wait_until("all have caught up", are_equal)

    def append_until_rejected(self, log: str, n_bytes: int) -> None:
        def is_rejected() -> bool:
            return b"disk_nearly_full" in self.append(self.leader(), log, n_bytes)[1]

        wait_until("appends are rejected", is_rejected)

    def succeed(self, method: str, path: str) -> None:
        """Repeats a request until it succeeds, or finds that an earlier attempt has."""
        done = {"DELETE": (204, 404), "PUT": (201, 409)}[method]
        wait_until(f"{method} {path}", lambda: self.call(self.leader(), method, path)[0] in done)

    def empty(self, log: str) -> None:
        def is_emptied() -> bool:
            leader = self.leader()
            before = json.dumps({"before": self.next_offset(leader, log)})
            return self.call(leader, "POST", f"/v1/logs/{log}/truncate", before)[0] == 200

        wait_until(f"{log} is emptied", is_emptied)

    def next_offset(self, name: str, log: str) -> int | None:
        status, body = self.call(name, "GET", f"/v1/logs/{log}")
        return json.loads(body)["next_offset"] if status == 200 else None

    def problems(self) -> str:
        command = [BINARY, "cluster", "status", "--server", self.address(self.leader(), "grpc")]
        return subprocess.run(command, capture_output=True, text=True).stdout

    def wait_resumed(self, log: str) -> None:
        """Waits until all nodes take appends, and have all records."""
        for name in NAMES:
            wait_until(f"{name} appends", lambda name=name: self.append(name, log, 1000)[0] == 201)
        self.wait_caught_up(log)
        self.wait_ready()

    def used_percent(self, name: str) -> float:
        disk = shutil.disk_usage(self.folder / name)
        return 100 * disk.used / disk.total

    def take_bytes(self, name: str, n_bytes: int = 1 << 40) -> None:
        """Writes as another program would, until the disk is full."""
        with contextlib.suppress(OSError), open(self.folder / name / "other-data", "ab", buffering=0) as file:
            for _ in range(n_bytes // 4096):
                file.write(bytes(4096))

    def take_inodes(self, name: str, n_files: int = 400) -> None:
        other = self.folder / name / "other-files"
        other.mkdir()
        with contextlib.suppress(OSError):
            for number in range(n_files):
                (other / str(number)).touch()


@contextlib.contextmanager
def small_disks(*sizes_mib: int) -> Iterator[SmallDisks]:
    """Yields ready nodes that have the logs `large` and `small`."""
    nodes = SmallDisks(Path.cwd())
    with contextlib.ExitStack() as cleanup:
        for name, size in zip(NAMES, sizes_mib, strict=True):
            os.mkdir(name)
            options = f"size={size}m,nr_inodes=400,mode=700"
            subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", name], check=True)
            cleanup.callback(subprocess.run, ["umount", name])
        cleanup.callback(lambda: [nodes.stop(name, 9) for name in list(nodes.processes)])
        try:
            for name in NAMES:
                nodes.start(name)
            nodes.wait_ready()
            for log in "large", "small":
                nodes.succeed("PUT", f"/v1/logs/{log}")
            wait_until("all have a ballast", lambda: all(Path(name, "raft/ballast/15").exists() for name in NAMES))
            yield nodes
        except Exception:
            for name in NAMES:
                print(f"{name} said:", *Path(f"{name}.log").read_text().splitlines()[-15:], sep="\n    ")
            raise
