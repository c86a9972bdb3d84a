"""A service's pipe into `append --rotate`, whose disk is full."""

import contextlib
import os
import random
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

from nodes import wait_until
from small_disks import BINARY, MIB

APPEND = [BINARY, "-d", "disk/log", "append"]


def requests(first: int, n_mib: int) -> bytes:
    """Numbered lines that compress to about a third."""
    pick = random.Random(first)
    numbers = range(first, first + n_mib * MIB // 80)
    return "".join(
        f"{it:08} GET /orders/{pick.getrandbits(128):032x} was answered with 200 OK\n" for it in numbers
    ).encode()


@contextlib.contextmanager
def small_disk(n_mib: int) -> Iterator[None]:
    os.mkdir("disk")
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={n_mib}m", "none", "disk"], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", "disk"])


@contextlib.contextmanager
def pipe(lines: bytes, *flags: str) -> Iterator[subprocess.Popen[bytes]]:
    """Yields `append`, into which a service writes these lines."""

    def write() -> None:
        assert process.stdin
        with contextlib.suppress(BrokenPipeError), process.stdin:
            process.stdin.write(lines)

    with open("said", "w") as said:
        process = subprocess.Popen([*APPEND, *flags], stdin=subprocess.PIPE, stdout=said, stderr=said)
    threading.Thread(target=write, daemon=True).start()
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def take_bytes(n_left: int = 0) -> None:
    """Writes as another program would, until only so much is free."""
    with contextlib.suppress(OSError), open("disk/other", "ab", buffering=0) as file:
        while True:
            file.write(bytes(4096))
    os.truncate("disk/other", os.path.getsize("disk/other") - n_left)


def said() -> str:
    return Path("said").read_text()


def kept() -> bytes:
    return subprocess.check_output([BINARY, "-d", "disk/log", "read"])


def verify() -> None:
    subprocess.run([BINARY, "-q", "-d", "disk/log", "verify"], check=True, stdout=subprocess.DEVNULL)


def check_a_pipe_waits_for_space_and_removes_nothing_within_its_limit() -> None:
    lines = requests(0, 6)
    for flags in [], ["--compress"]:
        # With --compress, the disk fills up while a segment is compressed, or a moment later.
        for n_left in MIB // 2, MIB + MIB // 4, 2 * MIB:
            with small_disk(16):
                take_bytes(n_left)
                with pipe(lines, "--retain-bytes=12MiB", *flags) as process:
                    wait_until("the pipe waits", lambda: "waiting for free space" in said())
                    assert lines.startswith(kept())
                    os.remove("disk/other")
                    assert process.wait(120) == 0, said()
                assert kept() == lines, said()
                verify()
            os.rmdir("disk")


def check_a_signal_ends_a_pipe_that_waits_for_space() -> None:
    lines = requests(0, 6)
    with small_disk(2), pipe(lines, "--rotate") as process:
        wait_until("the pipe waits", lambda: "waiting for free space" in said())
        process.send_signal(signal.SIGTERM)
        assert process.wait(120) == 1, said()
        assert kept() and lines.startswith(kept())


def check_a_limit_frees_a_disk_that_a_plain_log_has_filled() -> None:
    for flags in [], ["--compress"]:
        with small_disk(16):
            with pipe(requests(0, 20), "--segment-bytes=2MiB") as process:
                assert process.wait(120) == 1, said()
            take_bytes()
            old = kept()
            new = requests(old.count(b"\n"), 2)
            with pipe(new, "--retain-bytes=8MiB", *flags) as process:
                assert process.wait(120) == 0, said()
            assert (old + new).endswith(kept()) and len(kept()) > 4 * MIB, said()
            assert ("in full" in said()) == bool(flags), said()
            verify()
        os.rmdir("disk")


def check_a_pipe_says_what_to_do_if_one_segment_has_filled_the_disk() -> None:
    with small_disk(16):
        with pipe(requests(0, 20)) as process:
            assert process.wait(120) == 1, said()
        take_bytes()
        old = kept()
        new = requests(old.count(b"\n"), 4)
        with pipe(new, "--retain-bytes=8MiB", "--compress") as process:
            wait_until("the pipe gives advice", lambda: "truncate --before" in said())
            process.send_signal(signal.SIGTERM)
            assert process.wait(120) == 1, said()
        assert kept().startswith(old)
        advice = next(part for part in said().split("`") if part.startswith("proglog truncate"))
        subprocess.run(advice.split(), check=True, stdout=subprocess.DEVNULL)
        with pipe(new, "--retain-bytes=8MiB", "--compress") as process:
            assert process.wait(120) == 0, said()
        assert kept().endswith(new)


def check_the_reader_of_a_hold_frees_a_pipe_whose_disk_has_no_block_left() -> None:
    def run(*words: str) -> bytes:
        return subprocess.check_output([BINARY, "-q", "-d", "disk/log", *words], stdin=subprocess.DEVNULL)

    lines = requests(0, 6)
    for release in ["read", "--cursor=shipper"], ["cursors", "delete", "shipper"]:
        with small_disk(7):
            run("append")
            run("cursors", "set", "shipper", "0", "--hold")
            with pipe(lines, "--retain-bytes=2MiB", "--batch-records=100") as process:
                wait_until("the pipe waits", lambda: "waiting for free space" in said())
                # These steps free no segment, and are more than the ballast has files.
                shipped = b""
                for _ in range(20):
                    take_bytes()
                    shipped += run("read", "--cursor=shipper", "--count=1")
                take_bytes()
                run(*release)
                assert process.wait(120) == 0, said()
            assert shipped.splitlines() == lines.splitlines()[:20]
            assert lines.endswith(kept())
            verify()
        os.rmdir("disk")


def check_expired_records_make_room_for_a_waiting_pipe() -> None:
    lines = requests(0, 3)
    with small_disk(2), pipe(lines, "--retain-age=2s") as process:
        assert process.wait(120) == 0, said()
        assert lines.endswith(kept())
        verify()
