"""A backup changes its server many times, and a cluster changes its bucket."""

import os
import shutil
from pathlib import Path

from bad_buckets import TO, Orders, fails
from nodes import NAMES, Nodes, running, wait_until
from observing import get
from programs import run, server
from shared_s3 import new_url


def check_many_takeovers_lose_nothing() -> None:
    orders = Orders()
    url = new_url()
    for _ in range(int(os.environ.get("PROGLOG_TAKEOVERS", "50"))):
        with server(f"--bucket {url} --local-age 1ms"):
            orders.expect_served()
            orders.append()
            run(f"proglog bucket flush --retry-for 0s {TO}")
            assert "the backup has stopped" not in Path("served").read_text(), "a cycle has FAILED"
            run(f"proglog -d next restore {url} --take-over --yes")
            fails(f"bucket flush {TO}", "is fenced")
        Path("served").unlink()
        shutil.rmtree("data")
        os.rename("next", "data")
        run("proglog -d data promote --yes --skip-offsets 0")
    run(f"proglog bucket verify {url} && proglog -d drill restore {url}")
    assert run("proglog -d drill --log orders read") == orders.lines, "the bucket has LOST records"


def check_any_node_confirms_a_change_of_the_bucket() -> None:
    with running(Nodes(Path.cwd())) as nodes:

        def restart(*flags: str) -> None:
            for name in list(nodes.processes):
                nodes.stop(name, 9)
            for name in NAMES:
                nodes.start(name, "proglog", *flags)
            nodes.wait_ready()

        def n_alerts() -> int:
            return sum("proglog_bucket_problems 1" in get(nodes.address(name, "http"), "/metrics") for name in NAMES)

        restart(f"--bucket={new_url()}")
        run(f"proglog bucket flush --server {nodes.all('grpc')}")
        for flags in [f"--bucket={new_url()}"], []:
            restart(*flags)
            wait_until("all nodes report the change", lambda: n_alerts() == len(NAMES))
            follower = NAMES.replace(nodes.leader(), "")[0]
            fails(f"bucket status --server {nodes.address(follower, 'grpc')}", "bucket confirm")
            run(f"proglog bucket confirm --server {nodes.address(follower, 'grpc')}")
            wait_until("no node reports the change", lambda: n_alerts() == 0)
