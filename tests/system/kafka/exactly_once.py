"""Exactly-once processing through aborts, zombies, timeouts, and kills of workers and of the server."""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka as ck
from broker import (
    ISOLATION_LEVELS,
    QUICK,
    ROOT,
    WAIT,
    admin_client,
    consumer,
    expect_error,
    kill_leader,
    produce,
    result,
    server,
    take,
)
from confluent_kafka.admin import NewTopic
from copier import BATCH_RECORDS, GROUP, INPUT, N_PARTITIONS, OUTPUTS, Copier, partitions_of
from nodes import cluster
from programs import GRPC, KAFKA, run

# The steps below commit this many batches, which is the whole input.
N_BATCHES = 6
N_RECORDS = N_BATCHES * BATCH_RECORDS // N_PARTITIONS
EXPECTED = [f"{number} committed" for number in range(N_RECORDS)]


def kill_a_worker(brokers: str, name: str, timeout_ms: int) -> None:
    command = [sys.executable, "-B", ROOT / "tests/system/kafka/copier.py", brokers, name, str(timeout_ms)]
    worker = subprocess.run(command, env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}, timeout=2 * WAIT)
    assert worker.returncode == -signal.SIGKILL


def a_successor_repeats_what_was_killed_or_aborted(brokers: str) -> None:
    # The timeout is longer than any wait here, so only the successor can end this transaction.
    kill_a_worker(brokers, "first", timeout_ms=600_000)
    with Copier(brokers, "first") as successor:
        successor.prepare("aborted")
        successor.producer.abort_transaction(WAIT)
        successor.rewind()
        successor.copy()


def a_successor_fences_a_zombie(brokers: str) -> None:
    with Copier(brokers, "first") as zombie:
        zombie.prepare("fenced")
        with Copier(brokers, "first") as successor:
            successor.prepare("committed")
            expect_error("_FENCED", lambda: zombie.producer.commit_transaction(WAIT))
            successor.producer.commit_transaction(WAIT)


def the_group_fences_a_former_member(brokers: str) -> None:
    with Copier(brokers, "first", is_member=True) as former:
        offsets = former.write("expelled")
        membership = former.consumer.consumer_group_metadata()
    with Copier(brokers, "second", is_member=True) as member:
        member.copy()
        send_offsets = former.producer.send_offsets_to_transaction
        expect_error("UNKNOWN_MEMBER_ID", lambda: send_offsets(offsets, membership, WAIT))
        former.producer.abort_transaction(WAIT)


def an_open_transaction_outlives_the_server(brokers: str, kill_server: Callable[[], None]) -> None:
    with Copier(brokers, "first") as worker:
        worker.prepare("committed")
        kill_server()
        # This worker would repeat the batch if it didn't wait for the pending offsets.
        with Copier(brokers, "second") as waiting:
            assert waiting.consumer.poll(0.5) is None
            worker.producer.commit_transaction(WAIT)
            waiting.copy()


def a_timeout_ends_what_has_no_successor(brokers: str) -> None:
    kill_a_worker(brokers, "third", timeout_ms=3000)
    with Copier(brokers, "first") as worker:
        worker.copy()


def read_outputs(brokers: str, isolation: str) -> list[list[str]]:
    """The values of each output partition."""
    partitions = partitions_of(*OUTPUTS)
    with consumer("readers", bootstrap_servers=brokers, isolation_level=isolation, **QUICK) as reader:
        reader.assign([ck.TopicPartition(each.topic, each.partition, 0) for each in partitions])
        records = take(reader, len(partitions) * N_RECORDS)
    places = [(each.topic, each.partition) for each in partitions]
    return [[it.value().decode() for it in records if (it.topic(), it.partition()) == place] for place in places]


def copy_exactly_once(brokers: str, kill_server: Callable[[], None]) -> None:
    admin = admin_client(bootstrap_servers=brokers)
    for topic in INPUT, *OUTPUTS:
        result(admin.create_topics([NewTopic(topic, N_PARTITIONS)]))
    records = [{"value": str(number), "partition": at} for number in range(N_RECORDS) for at in range(N_PARTITIONS)]
    produce(INPUT, records, bootstrap_servers=brokers)
    # Without `with`, a failed step is reported at once, and not after these readers have given up.
    pool = ThreadPoolExecutor()
    readers = [pool.submit(read_outputs, brokers, isolation) for isolation in ISOLATION_LEVELS]
    a_successor_repeats_what_was_killed_or_aborted(brokers)
    a_successor_fences_a_zombie(brokers)
    the_group_fences_a_former_member(brokers)
    an_open_transaction_outlives_the_server(brokers, kill_server)
    a_timeout_ends_what_has_no_successor(brokers)
    for reader in readers:
        assert reader.result() == [EXPECTED] * len(OUTPUTS) * N_PARTITIONS, reader.result()
    with consumer(GROUP, bootstrap_servers=brokers) as group:
        assert [each.offset for each in group.committed(partitions_of(INPUT), WAIT)] == [N_RECORDS] * N_PARTITIONS


def expect_outputs(source: str) -> None:
    """`proglog read` goes on to the end, so it would also find a record after the expected ones."""
    for log in (f"{topic}{suffix}" for topic in OUTPUTS for suffix in ("~0", "~1")):
        values = run(f"timeout {WAIT} proglog read --log {log} {source}").splitlines()
        assert values == EXPECTED, (log, values)


def on_one_server(fsync: str) -> None:
    with contextlib.ExitStack() as running:
        process = running.enter_context(server(f"--fsync {fsync}"))

        def kill_server() -> None:
            process.kill()
            running.close()
            running.enter_context(server(f"--fsync {fsync}"))

        copy_exactly_once(KAFKA, kill_server)
        expect_outputs(f"--server {GRPC}")
    expect_outputs("--dir data")
    run("proglog -d data verify --all")


def check_exactly_once_with_fsync_always() -> None:
    on_one_server("always")


def check_exactly_once_with_fsync_interval() -> None:
    on_one_server("interval:1s")


def check_exactly_once_with_fsync_never() -> None:
    on_one_server("never")


def check_exactly_once_on_three_nodes() -> None:
    # A busy machine must not cause more elections: librdkafka reports an error if an OffsetFetch meets several.
    flags = ["--kafka-addr={kafka}", "--election-timeout=2s"]
    with cluster("proglog", *flags) as nodes:
        copy_exactly_once(nodes.all("kafka"), lambda: kill_leader(nodes, flags))
        expect_outputs(f"--server {nodes.all('grpc')}")
