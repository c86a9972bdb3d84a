"""The input of the benchmarks of the command line: real or invented log lines, repeated to any size."""

import os
import random
import sys
from collections.abc import Iterator
from pathlib import Path


def invented_lines() -> Iterator[str]:
    pick = random.Random(1)
    parts = "api.server compute.manager storage.Replicator auth.Session scheduler.Queue".split()
    for number in range(6000):
        address = f"10.{pick.randrange(4)}.{pick.randrange(256)}.{pick.randrange(256)}"
        texts = [
            f'{address} "GET /v2/{pick.randrange(9):032x}/orders HTTP/1.1" status: 200 len: {pick.randrange(9999)}',
            f"[req-{pick.getrandbits(128):032x}] lease of block {pick.getrandbits(60)} renewed for /{address}:50010",
            f"session opened for user u{pick.randrange(99)} from {address}, after {pick.random():.7f} s of waiting",
        ]
        text = pick.choice(texts) + (", Timeout after 30 s" if number == 4711 else "")
        stamp = f"2026-03-14 09:{number // 100:02}:{number % 60:02}.{pick.randrange(999):03}"
        yield f"{stamp} 2931 INFO {pick.choice(parts)} {text}\n"


def repeat(sample: bytes, name: str, n_bytes: int) -> None:
    pick = random.Random(2)
    digits = bytearray(b"0123456789")
    with open(name, "wb") as file:
        while file.tell() < n_bytes:
            # Equal copies of the sample would compress too well.
            pick.shuffle(digits)
            file.write(sample.translate(bytes.maketrans(b"0123456789", digits)))


def real_lines() -> bytes:
    if not (folder := os.environ.get("PROGLOG_SAMPLE_DIR")):
        print("PROGLOG_SAMPLE_DIR isn't set, so all lines are invented.")
        return "".join(invented_lines()).encode()
    paths = sorted(Path(folder).glob("*.log")) or sys.exit(f"{folder} has no *.log")
    return b"".join(path.read_bytes().rstrip(b"\n") + b"\n" for path in paths)
