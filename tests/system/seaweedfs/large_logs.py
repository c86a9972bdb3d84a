"""Logs of ten times their disk. The servers have default flags, and no record reaches `--local-age`."""

import collections
import contextlib
import hashlib
import json
import os
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from incompressible import incompressible_lines
from nodes import NAMES, Nodes, running, wait_until
from observing import metric
from programs import GRPC, HTTP, KAFKA, run, server
from s3_proxy import Proxy
from seaweed import environment
from shared_s3 import new_url, s3

MIB = 1 << 20
DISK_MIB = int(os.environ.get("PROGLOG_DISK_MIB", 64))
RECORD_BYTES = 4096
# A cluster's reserve above --disk-high has to hold several batches, each in the WAL and in its log.
BATCH_BYTES = DISK_MIB * MIB // 256
# The codes of a full disk, and of a failover. The same append may succeed later.
PASSING = {"disk_nearly_full", "disk_full", "no_leader", "answer_lost"}
DOWNLOADS = 'requests_total{method="get"}'


@contextlib.contextmanager
def small_disk(name: str) -> Iterator[None]:
    os.mkdir(name)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m,mode=700", "none", name], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", name])


def try_append(address: str, key: str, lines: bytes, rejections: collections.Counter[str]) -> bool:
    url = f"http://{address}/v1/logs/history/records?split=lines"
    try:
        urllib.request.urlopen(urllib.request.Request(url, lines, {"Idempotency-Key": key}), timeout=60).close()
    except urllib.error.HTTPError as error:
        problem = json.load(error)
        assert problem["code"] in PASSING, problem
        rejections[problem["code"]] += 1
        # A client pauses before its retry.
        time.sleep(0.1)
        return False
    return True


def append(address: str, key: str, lines: bytes, rejections: collections.Counter[str]) -> None:
    wait_until("the disk has room for an append", lambda: try_append(address, key, lines, rejections))


def write_history(address: str) -> str:
    """Appends as fast as the server accepts it, and returns the checksum of all lines."""
    digest, rejections = hashlib.sha256(), collections.Counter()
    n_batches, n_delayed = 10 * DISK_MIB * MIB // BATCH_BYTES, 0
    began = time.monotonic()
    for number in range(n_batches):
        digest.update(lines := incompressible_lines(BATCH_BYTES, RECORD_BYTES))
        n_before = rejections.total()
        append(address, f"part-{number}", lines, rejections)
        n_delayed += rejections.total() > n_before
    took = f"{n_batches} appends of {BATCH_BYTES >> 10} KiB took {time.monotonic() - began:.0f} s"
    print(f"       {took}; {n_delayed} were rejected at first; all rejections: {dict(rejections)}", flush=True)
    return digest.hexdigest()


def expect_history(grpc: str, kafka: str, checksum: str) -> None:
    for reader in f"proglog --log history read --server {grpc}", f"kcat -q -b {kafka} -C -e -t history":
        assert run(f"{reader} | sha256sum").split()[0] == checksum, f"`{reader}` prints OTHER records"


def check_a_log_of_ten_times_its_disk() -> None:
    with small_disk("data"):
        flags = f"--kafka-addr {KAFKA} --bucket {new_url()} --local-age 1d"
        with server(flags):
            run(f"proglog logs create history --server {GRPC}")
            checksum = write_history(HTTP)
        # After a restart, no record is in memory.
        with server(flags):
            expect_history(GRPC, KAFKA, checksum)
            run(f"proglog bucket status --server {GRPC}")


def check_a_disk_that_fills_during_a_slow_cycle_is_freed_at_once() -> None:
    """That cycle has begun with room on the disk, so it has no pack, and can evict nothing."""
    with Proxy(s3()) as proxy, proxy.listen(), environment(proxy.variables()), small_disk("data"):
        run("proglog -d data logs create history")
        proxy.is_responding.clear()
        with server(f"--bucket {new_url()} --local-age 1d --bucket-interval 1d"):
            wait_until("the first cycle has begun", lambda: metric(HTTP, DOWNLOADS) > 0)
            appended, rejections = [], collections.Counter()
            while not rejections:
                appended.append(incompressible_lines(BATCH_BYTES, RECORD_BYTES))
                try_append(HTTP, f"part-{len(appended)}", appended[-1], rejections)
            wait_until("the server has measured its disk", lambda: "% full" in Path("served").read_text())
            proxy.is_responding.set()
            append(HTTP, f"part-{len(appended)}", appended[-1], rejections)
            found = run(f"proglog --log history read --server {GRPC} | sha256sum").split()[0]
            assert found == hashlib.sha256(b"".join(appended)).hexdigest(), "records are LOST"


def written_mib(process: subprocess.Popen[bytes]) -> float:
    """Counts what the process has removed again, too."""
    counts = dict(line.split(": ") for line in Path(f"/proc/{process.pid}/io").read_text().splitlines())
    return int(counts["wchar"]) / MIB


def check_a_replaced_node_copies_no_history() -> None:
    with small_disk("a"), small_disk("b"), small_disk("c"), running(Nodes(Path.cwd())) as nodes:
        flags = ["--kafka-addr={kafka}", f"--bucket={new_url()}", "--local-age=1d"]
        for name in NAMES:
            nodes.start(name, "proglog", *flags)
        nodes.wait_ready()
        run(f"proglog logs create history --server {nodes.all('grpc')}")
        checksum = write_history(nodes.address("a", "http"))
        run(f"proglog cluster lead a --retry-for 1m --server {nodes.all('grpc')}")
        nodes.stop("c", 9)
        # The new disk has room for the whole history, so only the product keeps that off it.
        run(f"find c -mindepth 1 -delete && mount -o remount,size={20 * DISK_MIB}m c")
        nodes.start("c", "proglog", *flags, "--vote")
        nodes.wait_ready()
        size = int(run("du -sm --exclude=ballast c").split()[0])
        written = written_mib(nodes.processes["c"])
        print(f"       the new node has {size} MiB, and has written {written:.0f} MiB", flush=True)
        # Its peers have at most one disk of records, and preallocation may double that.
        assert max(size, written) <= 3 * DISK_MIB, "the new node has COPIED evicted records"
        assert metric(nodes.address("c", "http"), DOWNLOADS) == 0, "the new node NEEDS the bucket to catch up"
        run(f"proglog cluster lead c --retry-for 1m --server {nodes.all('grpc')}")
        expect_history(nodes.address("c", "grpc"), nodes.address("c", "kafka"), checksum)
        assert metric(nodes.address("c", "http"), DOWNLOADS) > 10, "another node has served the history"
