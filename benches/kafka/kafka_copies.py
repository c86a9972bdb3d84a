"""The runs of `benches/kafka/run` in which a node catches up, and those in which others read what Java has produced."""

import random
import re
import subprocess
import time
from contextlib import closing
from pathlib import Path

from java_driver import Driver
from kafka_brokers import Brokers, Proglog, content_bytes, loopback_bytes
from kafka_runs import Figures, Records, check_count, prepare, seconds_of
from servers import WITH_KAFKA, Servers, status_of, wait_until

N_SINGLE_READS = 3000
NODE_FLAGS = "--quiet", "--peer-addr={peer}", WITH_KAFKA


def run(servers: Servers, *words: str | Path, lines: bytes = b"") -> None:
    subprocess.run([servers.binary, "-q", *words], input=lines, check=True, stdout=subprocess.DEVNULL)


def node(servers: Servers, name: str) -> Brokers:
    return Brokers(servers.address(name, "kafka"), [servers.processes[name].pid], [servers.folder / name])


def stored_bytes(servers: Servers, name: str) -> int:
    return sum(map(content_bytes, (servers.folder / name).glob("logs/*/*")))


def add_node(servers: Servers) -> Figures:
    """Turns a standalone server into a node, and lets another one join. That needs a snapshot, as the WAL is empty."""
    servers.stop("a")
    run(servers, "-d", servers.folder / "a", "cluster", "init", "--node-name=a")
    servers.serve("a", servers.binary, "--node-name=a", *NODE_FLAGS)
    servers.wait_ready("a")
    source_bytes = stored_bytes(servers, "a")
    prepare(node(servers, "a"))

    wire = loopback_bytes()
    servers.serve("b", servers.binary, "--node-name=b", f"--join={servers.address('a', 'peer')}", "--vote", *NODE_FLAGS)
    seconds = seconds_of(lambda: servers.wait_ready("b"))
    return {
        "catch_up": seconds,
        "copy_wire": (loopback_bytes() - wire) / source_bytes,
        "copy_disk": stored_bytes(servers, "b") / source_bytes,
    }


def consumer_cpu(brokers: Brokers, topic: str, n_records: int) -> float:
    """The server's seconds of CPU time for the cheaper of two reads."""

    def read() -> float:
        before = brokers.cpu_seconds()
        brokers.consume(topic, n_records)
        return brokers.cpu_seconds() - before

    brokers.wait_until_idle(0.2)
    return min(read(), read())


def copy_compressed(driver: Driver, brokers: Brokers, n_partitions: int, records: Records) -> Figures:
    """How fast a new node gets a topic, in k/s, and what its copy costs. On Kafka, the topic gets a new replica."""
    topic = brokers.create_topic(n_partitions, n_replicas=1)
    if records.codec == "lz4":
        driver.send(brokers, topic, records)
    else:
        brokers.produce(topic, records.file(), *records.flags())
    check_count(brokers.n_records(topic, n_partitions), records.n_records, topic)
    brokers.wait_for_packer()
    if not isinstance(brokers, Proglog):
        prepare(brokers)
        return {"caught_up": records.n_records / driver.seconds("replicate", brokers, topic) / 1000}

    servers = brokers.servers
    source_cpu = consumer_cpu(brokers, topic, records.n_records)
    figures = add_node(servers)
    run(servers, "cluster", "lead", "b", "--server", servers.address("a", "grpc"))
    return figures | {
        "caught_up": records.n_records / figures["catch_up"] / 1000,
        "copy_cpu": consumer_cpu(node(servers, "b"), topic, records.n_records) / source_cpu,
    }


def line_rate(command: list[str | Path], n_lines: int) -> float:
    """The lines that a command prints, in k/s, in the fastest of three runs."""

    def count() -> None:
        with subprocess.Popen(command, stdout=subprocess.PIPE) as reader:
            check_count(int(subprocess.check_output(["wc", "-l"], stdin=reader.stdout)), n_lines, str(command))

    return n_lines / min(seconds_of(count) for _ in range(3)) / 1000


def single_read_cpu(server: Proglog, topic: str, n_records: int) -> float:
    """The server's CPU time, in µs, for reading a random record over HTTP."""
    with closing(server.servers.connect()) as connection:
        before = server.cpu_seconds()
        for offset in random.Random(1).choices(range(n_records), k=N_SINGLE_READS):
            assert status_of(connection, "GET", f"/v1/logs/{topic}/records/{offset}") == 200
        return (server.cpu_seconds() - before) / N_SINGLE_READS * 1e6


def read_and_copy(driver: Driver, server: Proglog, n_partitions: int, records: Records) -> Figures:
    """What Java's batches cost the readers that need single records, and a new node."""
    servers = server.servers
    topic = server.create_topic(n_partitions)
    driver.produce(server, topic, records)
    prepare(server)
    read = [servers.binary, "-q", "read", f"--log={topic}"]
    url = f"http://{servers.address('a', 'http')}/v1/logs/{topic}/records?offset=start"
    return {
        "directory_read": line_rate([*read, "-d", servers.folder / "a"], records.n_records),
        "grpc_read": line_rate([*read, "--server", server.grpc_address()], records.n_records),
        "http_read": line_rate(["curl", "-sf", "--noproxy", "*", url], records.n_records),
        "single_read_cpu": single_read_cpu(server, topic, records.n_records),
    } | add_node(servers)


def anonymous_mib(pid: int) -> float:
    return int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024


def apply_backlog(_: Driver | None, cluster: Proglog, n_partitions: int, records: Records) -> Figures:
    """The peak of a node's anonymous memory, in MiB, while it catches up from the leader's WAL."""
    servers = cluster.servers
    topic = cluster.create_topic(n_partitions)
    servers.stop("c")
    cluster.produce(topic, records.file(), *records.flags())
    # A node applies its WAL in order, so once its default log has this record, it has all others.
    run(servers, "append", "--server", cluster.grpc_address(), lines=b"end")
    servers.start("c", servers.binary, "--quiet", WITH_KAFKA)
    pid = servers.processes["c"].pid
    samples = []

    def has_caught_up() -> bool:
        samples.append(anonymous_mib(pid))
        stores = (servers.folder / "c").glob("*.store")
        return any(b"end" in store.read_bytes() for store in stores) or time.sleep(0.05)

    seconds = seconds_of(lambda: wait_until("the node has caught up", has_caught_up))
    check_count(cluster.n_records(topic, n_partitions), records.n_records, topic)
    wal_bytes = sum(path.stat().st_size for path in (servers.folder / "c").glob("wal/*.store"))
    assert wal_bytes >= records.n_records * records.n_bytes, "the node has copied a snapshot: the disk is too small"
    return {"backlog_memory": max(samples), "catch_up": seconds}
