"""Clients and shippers in their default settings, and the commands of the manual."""

import asyncio
import re
from pathlib import Path

import aiokafka
from broker import KAFKAJS, NODE_FLAGS, ROOT, consume, on_one_server_and_three_nodes, server
from nodes import cluster, wait_until
from programs import GRPC, HTTP, KAFKA, background, is_ready, run

CLIENTS = f"python {ROOT}/tests/system/kafka/stock_clients.py"


def check_one_server() -> None:
    with server():
        print(run(f"{CLIENTS} {KAFKA}").splitlines()[-1])
    run("proglog -d data verify --all")


def check_three_nodes() -> None:
    with cluster("proglog", "--kafka-addr={kafka}") as nodes:
        follower = next(name for name in nodes.processes if name != nodes.leader())
        print(run(f"{CLIENTS} {nodes.address(follower, 'kafka')}").splitlines()[-1])


def check_a_ready_node_names_the_controller() -> None:
    for _ in range(3):
        with cluster("proglog", "--kafka-addr={kafka}") as nodes:
            for name in nodes.processes:
                metadata = run(f"kcat -b {nodes.address(name, 'kafka')} -L")
                assert "(controller)" in metadata, metadata


def check_external_addresses() -> None:
    external = ["--external-kafka-addr={external-kafka}", "--advertise-external-kafka={external-kafka}"]
    with cluster("proglog", *NODE_FLAGS, *external) as nodes:
        for listener in "kafka", "external-kafka":
            kcat, expected = f"kcat -b {nodes.address('a', listener)}", set(nodes.all(listener).split(","))
            wait_until("all are listed", lambda k=kcat, e=expected: set(re.findall(r" at (\S+)", run(f"{k} -L"))) == e)
            assert run(f"echo one | {kcat} -P -t {listener}; {kcat} -C -e -t {listener}") == "one\n"


def check_kafkajs() -> None:
    with server():
        print(run(f"{KAFKAJS} {KAFKA}"), end="")
        assert "100" in run(f"proglog --log orders cursors list --server {GRPC} | grep mailer")


def check_platformatic() -> None:
    node = f"NODE_PATH={ROOT}/target/node/node_modules {ROOT}/target/node24/bin/node"
    on_one_server_and_three_nodes(lambda address: run(f"{node} {ROOT}/tests/system/kafka/platformatic.cjs {address}"))


def check_aiokafka() -> None:
    async def exchange(values: list[bytes]) -> list[bytes]:
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=KAFKA) as producer:
            await asyncio.gather(*[await producer.send("orders", value) for value in values])
        options = {"bootstrap_servers": KAFKA, "group_id": "mailer", "auto_offset_reset": "earliest"}
        async with aiokafka.AIOKafkaConsumer("orders", **options) as member:
            return [(await member.getone()).value for _ in values]

    with server():
        for start in 0, 100:
            values = [b"%d" % number for number in range(start, start + 100)]
            assert asyncio.run(asyncio.wait_for(exchange(values), 60)) == values


def check_rsyslog() -> None:
    lines = [f"line {number}" for number in range(100)]
    Path("input").write_text("".join(f"{line}\n" for line in lines))
    Path("rsyslog.conf").write_text(f"""
        global(workDirectory="{Path.cwd()}")
        module(load="imfile")
        module(load="omkafka")
        ruleset(name="ship") {{ action(type="omkafka" broker="{KAFKA}" topic="syslog") }}
        input(type="imfile" file="{Path.cwd()}/input" tag="app" ruleset="ship")
    """)
    with server(), background(f"/usr/sbin/rsyslogd -n -i {Path.cwd()}/pid -f {Path.cwd()}/rsyslog.conf"):
        wait_until("the topic exists", lambda: "syslog" in run(f"kcat -b {KAFKA} -L"))
        assert [message.value().decode().split(" app ")[1].strip() for message in consume("syslog", 100)] == lines


def check_manual() -> None:
    """Runs the manual's server and the example in Python, at addresses of their own."""
    section = (ROOT / "docs/kafka.md").read_text().split("## Start\n")[1].split("\n## ")[0]
    (serve,) = re.findall(r"^    \$ (proglog serve .*) 2>", section.replace("127.0.0.1:9092", KAFKA), re.M)
    python = (ROOT / "examples/python/kafka_group.py").read_text().replace("127.0.0.1:9092", KAFKA)
    with background(f"{serve} --http-addr {HTTP} --grpc-addr {GRPC} >served 2>&1"):
        wait_until("the server is ready", lambda: is_ready(HTTP))
        run(f"kcat -b {KAFKA} -P -t orders", "one\ntwo\n")
        assert run("python", python) == "0 b'one'\n1 b'two'\n2 b'three'\n"
        printed = run("proglog --log orders read; proglog --log orders cursors list")
        assert re.fullmatch(r"one\ntwo\nthree\n.*\nmailer +3 .*\n", printed)
