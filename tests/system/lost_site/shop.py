"""The clients of the drill in tests/system/e2e/checks/lost_site, and the ledger of what they were told.

    shop.py grant           as the operator: stores the user `shop` with its rules, and creates the topics
    shop.py run PERIOD      produces and consumes; after SIGTERM, until the consumers have all records
    shop.py check LOSS      compares the cluster with the ledger; LOSS is the copy's time in the first period

The working directory is the operator's folder. All clients connect to the name `log`.
"""

import collections
import itertools
import json
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import confluent_kafka as ck
from confluent_kafka import admin

PAID, MOVED = "orders.paid", "orders.moved"
N_PARTITIONS = 2
PARTITIONS = [(topic, number) for topic in (PAID, MOVED) for number in range(N_PARTITIONS)]
PASSWORD = "the password of the shop"
WAIT = 120
LEDGER = Path("ledger")

Entry = dict[str, Any]


def login(user: str = "shop", password: str = PASSWORD) -> dict[str, object]:
    return {
        "bootstrap.servers": "log:9092",
        "security.protocol": "sasl_ssl",
        "ssl.ca.location": "certs/ca.pem",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": user,
        "sasl.password": password,
        "log_level": 0,
    }


def operator() -> admin.AdminClient:
    return admin.AdminClient(login("operator", Path("operator.password").read_text().strip()))


def wait_for(futures: dict[Any, Any]) -> None:
    for future in futures.values():
        future.result(WAIT)


def grant() -> None:
    client = operator()
    kinds = admin.ResourceType
    allowed = ("User:shop", "*", admin.AclOperation.ALL, admin.AclPermissionType.ALLOW)
    prefixes = [(kinds.TOPIC, "orders."), (kinds.GROUP, "shop"), (kinds.TRANSACTIONAL_ID, "shop")]
    rules = [admin.AclBinding(*prefix, admin.ResourcePatternType.PREFIXED, *allowed) for prefix in prefixes]
    wait_for(client.create_acls(rules))
    wait_for(client.create_topics([admin.NewTopic(topic, N_PARTITIONS) for topic in (PAID, MOVED)]))

    scram = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
    change = admin.UserScramCredentialUpsertion("shop", scram, PASSWORD.encode())
    wait_for(client.alter_user_scram_credentials([change]))
    Path("passwords").write_text(f"shop:{PASSWORD}\n")


def note(book: str, **entry: object) -> None:
    """Adds a line with one write, so that a kill doesn't tear it."""
    with (LEDGER / book).open("ab", buffering=0) as file:
        file.write(json.dumps(entry).encode() + b"\n")


def entries(book: str) -> list[Entry]:
    path = LEDGER / book
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def numbers(is_over: threading.Event) -> Iterator[int]:
    return itertools.takewhile(lambda _: not is_over.wait(0.05), itertools.count())


def produce(period: int, is_over: threading.Event) -> None:
    def on_delivery(error: ck.KafkaError | None, record: ck.Message) -> None:
        assert not error, error
        note("acknowledged", value=record.value().decode(), period=period, time=time.time())

    producer = ck.Producer(login() | {"enable.idempotence": True, "linger.ms": 0})
    for number in numbers(is_over):
        producer.produce(PAID, f"paid/{period}/{number}", partition=number % N_PARTITIONS, on_delivery=on_delivery)
        producer.poll(0)
    assert producer.flush(WAIT) == 0


def transact(period: int, is_over: threading.Event) -> None:
    producer = ck.Producer(login() | {"transactional.id": "shop"})
    producer.init_transactions(WAIT)
    for number in numbers(is_over):
        outcome = "aborted" if number % 3 == 2 else "committed"
        values = [f"{outcome}/{period}/{number}:{partition}" for partition in range(N_PARTITIONS)]
        producer.begin_transaction()
        for partition, value in enumerate(values):
            producer.produce(MOVED, value, partition=partition)
        producer.flush(WAIT)
        if outcome == "aborted":
            producer.abort_transaction(WAIT)
            continue
        producer.commit_transaction(WAIT)
        for value in values:
            note("acknowledged", value=value, period=period, time=time.time())


def consumer(group: str, **settings: object) -> ck.Consumer:
    return ck.Consumer(login() | {"group.id": group, "enable.auto.commit": False} | settings)


def consume(book: str, client: ck.Consumer, has_all: threading.Event, commits: bool) -> None:
    while not has_all.is_set():
        records = client.consume(100, 0.1)
        for record in records:
            assert not record.error(), record.error()
            place = {"topic": record.topic(), "partition": record.partition(), "offset": record.offset()}
            note(book, value=record.value().decode(), **place)
        if records and commits:
            client.commit(asynchronous=False)
    client.close()


def member() -> ck.Consumer:
    client = consumer("shop-mailer", **{"auto.offset.reset": "earliest"})
    client.subscribe([PAID, MOVED])
    return client


def job() -> ck.Consumer:
    """Continues after the records in its own book, as Flink continues from its checkpoint."""
    checkpoint = {(it["topic"], it["partition"]): it["offset"] + 1 for it in entries("job")}
    client = consumer("shop-job", **{"auto.offset.reset": "error"})
    client.assign([ck.TopicPartition(*partition, checkpoint.get(partition, 0)) for partition in PARTITIONS])
    return client


def start(work: Callable[..., None], *args: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=args, daemon=True)
    thread.start()
    return thread


def values_in(book: str) -> set[str]:
    return {entry["value"] for entry in entries(book)}


def run(period: int) -> None:
    def give_up(failure: threading.ExceptHookArgs) -> None:
        traceback.print_exception(failure.exc_value)
        os._exit(1)

    threading.excepthook = give_up
    LEDGER.mkdir(exist_ok=True)
    is_over, has_all = threading.Event(), threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: is_over.set())
    producers = [start(work, period, is_over) for work in (produce, transact)]
    consumers = [start(consume, "group", member(), has_all, True), start(consume, "job", job(), has_all, False)]
    for thread in producers:
        thread.join()

    new = {entry["value"] for entry in entries("acknowledged") if entry["period"] == period}
    deadline = time.monotonic() + WAIT
    while skipped := {book: len(missed) for book in ("group", "job") if (missed := new - values_in(book))}:
        assert time.monotonic() < deadline, f"SKIPPED new records: {skipped}"
        time.sleep(0.1)
    has_all.set()
    for thread in consumers:
        thread.join()


def read_all() -> list[str]:
    client = consumer("shop-auditor", **{"enable.partition.eof": True})
    client.assign([ck.TopicPartition(*partition, ck.OFFSET_BEGINNING) for partition in PARTITIONS])
    values, ended = [], set()
    while len(ended) < len(PARTITIONS):
        record = client.poll(WAIT)
        assert record is not None, "a partition has no end"
        if not record.error():
            values.append(record.value().decode())
        else:
            assert record.error().code() == ck.KafkaError._PARTITION_EOF, record.error()
            ended.add((record.topic(), record.partition()))
    client.close()
    return values


def check(copy_time: float) -> None:
    values = read_all()
    kept = set(values)
    assert len(kept) == len(values), "records are DOUBLED"

    assert not any(value.startswith("aborted") for value in kept), "an ABORTED record is visible"
    parts = collections.Counter(value.split(":")[0] for value in kept if value.startswith("committed"))
    assert set(parts.values()) == {N_PARTITIONS}, "a transaction is TORN, or there is none"

    lost = [entry for entry in entries("acknowledged") if entry["value"] not in kept]
    promised = [entry for entry in lost if entry["period"] > 1 or entry["time"] < copy_time]
    assert not promised, f"LOST {len(promised)} records, such as {promised[0]}"
    n_read = len(values_in("job") & {entry["value"] for entry in lost})
    assert n_read > 0, "the job has read no lost record, so nothing was tested"

    for book in "group", "job":
        assert not kept - values_in(book), f"the {book} has SKIPPED {len(kept - values_in(book))} records"
    print(f"{len(kept)} records are there; of {len(lost)} lost after the copy's time, the job had read {n_read}")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["grant"]:
            grant()
        case ["run", period]:
            run(int(period))
        case ["check", loss]:
            check(datetime.fromisoformat(loss).timestamp())
        case _:
            sys.exit(__doc__)
