"""Three nodes are destroyed, and the manual's commands bring them back from the bucket."""

import re
import shutil
import subprocess
from pathlib import Path

from broker import ISOLATION_LEVELS, ROOT
from nodes import NAMES, Nodes, running, wait_until
from observing import first_local_offset, wait_for_cut
from programs import run
from shared_s3 import new_url
from shop import Shop, in_order, latest

FLAGS = ["--kafka-addr={kafka}", "--bucket-interval=500ms", "--compact-delay=0s"]
EVICTED = ["orders", "orders~2", "payments", "payments~1"]
GAP = 10_000_000


def commands_of(heading: str) -> list[str]:
    """The commands under a heading of the page on restores."""
    section = (ROOT / "docs/restore.md").read_text().split(f"# {heading}\n")[1].split("\n#")[0]
    return [" ".join(block.replace("\\\n", "").split()) for block in re.findall(r"(?:^    .*\n)+", section, re.M)]


def commands_of_the_manual() -> list[str]:
    """The commands that restore the directory, start the first node, and start a further one."""
    starts = commands_of("Start a cluster by hand")
    return [*commands_of("Take the bucket over"), *(f"{start} --bucket s3://backups/proglog" for start in starts)]


def as_node(command: str, nodes: Nodes, name: str, url: str) -> str:
    """Gives a command of the manual this test's bucket, directory, names and addresses."""
    ports = {"8080": "http", "8400": "grpc", "8401": "peer", "9092": "kafka"}
    command = re.sub(r"0\.0\.0\.0:(\d+)", lambda found: nodes.address(name, ports[found[1]]), command)
    command = re.sub(r"log-(\w):(\d+)", lambda found: nodes.address(found[1], ports[found[2]]), command)
    command = re.sub(r"--node-name log-\w", f"--node-name {name}", command)
    command = command.replace("chown -R proglog:", "chown -R $(id -un):")
    return command.replace("/var/lib/proglog", name).replace("s3://backups/proglog", url)


def restore(nodes: Nodes, url: str, flags: list[str]) -> None:
    prepare, first, further = commands_of_the_manual()
    run(as_node(prepare, nodes, "a", url))
    for name, command in zip(NAMES, [first, further, further], strict=True):
        own = [flag.format(kafka=nodes.address(name, "kafka")) for flag in flags]
        with open(f"{name}.log", "ab") as log:
            words = as_node(command, nodes, name, url).split()
            nodes.processes[name] = subprocess.Popen([*words, *own], stdout=log, stderr=log)
    nodes.wait_ready()


def use(shop: Shop, nodes: Nodes, evicts: bool) -> list[str]:
    """Leaves records in packs and in increments, and a transaction open across both. Returns the billed orders."""
    shop.order(300)
    shop.set_prices(deleted="plum")
    billed = shop.bill(100)
    for word, offset, end in ("paid", 10, shop.commit), ("aborted", 20, shop.abort), ("paid", 30, shop.commit):
        shop.pay(word, offset)
        end()
    shop.pay("aborted", 40)
    shop.abort()
    shop.wait_for_compaction()
    run(f"proglog bucket flush --server {nodes.all('grpc')}")
    for name, log in ((name, log) for name in NAMES for log in EVICTED if evicts):
        wait_until("it has evicted", lambda name=name, log=log: first_local_offset(nodes.address(name, "http"), log))
    shop.pay("open", 50)
    run(f"proglog bucket flush --server {nodes.all('grpc')}")
    shop.pay("open", 60)
    shop.order(60)
    shop.set_prices(deleted="kiwi")
    return billed + shop.bill(50)


def expect_records(shop: Shop) -> None:
    assert shop.read("orders") == in_order(shop.records["orders"]), "orders are LOST, or changed"
    for isolation in ISOLATION_LEVELS:
        assert shop.read("payments", isolation) == in_order(shop.records["payments"]), "not the COMMITTED payments"
    assert latest(shop.read("prices")) == latest(shop.records["prices"]), "not the NEWEST prices"


def expect_backup_to_continue(shop: Shop, nodes: Nodes, url: str) -> None:
    wait_for_cut(nodes.address("b", "http"))
    run(f"proglog bucket status --server {nodes.all('grpc')} && proglog bucket verify {url}")
    run(f"proglog -d drill restore {url} && proglog -d drill verify --all")
    for topic in "orders", "payments":
        restored = run(f"proglog -d drill read --topic {topic}").split()
        assert sorted(restored) == sorted(line.split()[-1] for line in shop.records[topic]), f"OTHER {topic} in a drill"


def destroy_and_restore(evicts: bool) -> None:
    flags = [*FLAGS, *["--local-age=1s"] * evicts]
    url = new_url()
    with running(Nodes(Path.cwd())) as nodes:
        for name in NAMES:
            nodes.start(name, "proglog", f"--bucket={url}", *flags)
        nodes.wait_ready()
        shop = Shop(nodes.all("kafka"))
        billed = use(shop, nodes, evicts)
        before = shop.topic_settings(), shop.offsets("billing")
        wait_for_cut(nodes.address("b", "http"))
        for name in NAMES:
            nodes.stop(name, 9)
        for name in NAMES:
            shutil.rmtree(name)

        restore(nodes, url, flags)
        assert all(first_local_offset(nodes.address("c", "http"), log) for log in EVICTED), "packs were DOWNLOADED"
        expect_records(shop)
        # An offset at the end of its partition has moved past the gap.
        offsets = [offset - GAP if offset >= GAP else offset for offset in shop.offsets("billing")]
        assert (shop.topic_settings(), offsets) == before, "settings or offsets have CHANGED"
        assert shop.offsets("payers")[0] == 30, "not the offset of the last COMMITTED transaction"

        shop.restart()
        shop.order(30)
        shop.pay("paid", 70)
        shop.commit()
        shop.set_prices(deleted="lime")
        billed += shop.bill(len(shop.records["orders"]) - len(billed))
        assert sorted(billed) == sorted(line.split()[-1] for line in shop.records["orders"]), "not billed ONCE"
        expect_records(shop)
        expect_backup_to_continue(shop, nodes, url)


def check_a_destroyed_cluster_comes_back() -> None:
    destroy_and_restore(evicts=False)


def check_a_destroyed_cluster_comes_back_with_its_evicted_records() -> None:
    destroy_and_restore(evicts=True)
