"""An application on Kafka's clients, in their default settings, that remembers what the cluster has acknowledged."""

import collections
import itertools

import confluent_kafka as ck
from broker import WAIT, admin_client, consumer, result, settings, take
from confluent_kafka.admin import ConfigResource, NewTopic
from nodes import wait_until
from programs import run

TOPICS = [
    NewTopic("orders", 3, config={"retention.ms": "2592000000"}),
    NewTopic("payments", 2, config={"compression.type": "zstd"}),
    NewTopic("prices", 1, config={"cleanup.policy": "compact", "max.compaction.lag.ms": "1000"}),
]
PARTITIONS = {topic.topic: range(topic.num_partitions) for topic in TOPICS}
# A record is a line with its partition, offset, timestamp, key, headers and value.
FORMAT = r"%p %o %T %k %h %s\n"


def in_order(lines: list[str]) -> list[str]:
    return sorted(lines, key=lambda line: [int(number) for number in line.split()[:2]])


def latest(lines: list[str]) -> list[str]:
    """The newest record of each key, unless that deletes it."""
    return in_order([line for line in {line.split()[3]: line for line in lines}.values() if not line.endswith(" ")])


class Shop:
    def __init__(self, brokers: str) -> None:
        self.to = {"bootstrap_servers": brokers}
        self.records: dict[str, list[str]] = collections.defaultdict(list)
        self._numbers = itertools.count()
        self._pending: list[str] = []
        admin = admin_client(**self.to)
        for created in admin.create_topics(TOPICS).values():
            created.result(WAIT)
        self.restart()

    def restart(self) -> None:
        """Starts new producers, as the manual demands after a restore."""
        self.producer = ck.Producer(settings(self.to))
        self.payer = ck.Producer(settings({"transactional_id": "payer", **self.to}))
        self.payer.init_transactions(WAIT)
        self._pending = []

    def _send(self, producer: ck.Producer, topic: str, records: list[tuple[str, str | None]]) -> list[str]:
        reports: list[tuple[ck.KafkaError | None, ck.Message]] = []
        for (key, value), partition in zip(records, itertools.cycle(PARTITIONS[topic])):
            more = {"headers": {"from": "shop"}, "on_delivery": lambda *report: reports.append(report)}
            producer.produce(topic, value, key, partition, **more)
        assert producer.flush(WAIT) == 0 and not any(error for error, _ in reports), reports
        return [
            f"{sent.partition()} {sent.offset()} {sent.timestamp()[1]} {sent.key().decode()} from=shop "
            + (sent.value() or b"").decode()
            for _, sent in reports
        ]

    def _numbered(self, word: str, count: int) -> list[tuple[str, str]]:
        return [(f"key-{number}", f"{word}-{number}") for number in itertools.islice(self._numbers, count)]

    def order(self, count: int) -> None:
        self.records["orders"] += self._send(self.producer, "orders", self._numbered("order", count))

    def set_prices(self, deleted: str) -> None:
        updates = [(key, f"price-{next(self._numbers)}") for key in ["fig", "pear", deleted] * 20]
        self.records["prices"] += self._send(self.producer, "prices", [*updates, (deleted, None)])

    def pay(self, word: str, offset: int) -> None:
        """Adds records, and an offset of the group `payers`, to the open transaction."""
        if not self._pending:
            self.payer.begin_transaction()
        self._pending += self._send(self.payer, "payments", self._numbered(word, 10))
        with consumer("payers", **self.to) as group:
            offsets = [ck.TopicPartition("orders", 0, offset)]
            self.payer.send_offsets_to_transaction(offsets, group.consumer_group_metadata(), WAIT)

    def commit(self) -> None:
        self.payer.commit_transaction(WAIT)
        self.records["payments"] += self._pending
        self._pending = []

    def abort(self) -> None:
        self.payer.abort_transaction(WAIT)
        self._pending = []

    def bill(self, count: int) -> list[str]:
        """Consumes orders as a member of the group `billing`, which commits when it leaves."""
        with consumer("billing", **self.to) as member:
            member.subscribe(["orders"])
            return [message.value().decode() for message in take(member, count)]

    def read(self, topic: str, isolation: str = "read_committed") -> list[str]:
        kcat = f"timeout {WAIT} kcat -q -b {self.to['bootstrap_servers']} -C -e -t {topic} -f '{FORMAT}'"
        return in_order(run(f"{kcat} -X isolation.level={isolation} -X fetch.wait.max.ms=50").splitlines())

    def wait_for_compaction(self) -> None:
        n_keys = len({line.split()[3] for line in self.records["prices"]})
        wait_until("superseded prices are removed", lambda: len(self.read("prices")) == n_keys)

    def offsets(self, name: str) -> list[int]:
        with consumer(name, **self.to) as group:
            partitions = [ck.TopicPartition("orders", number) for number in PARTITIONS["orders"]]
            return [partition.offset for partition in group.committed(partitions, WAIT)]

    def topic_settings(self) -> dict[str, dict[str, str]]:
        admin = admin_client(**self.to)
        described = {topic: result(admin.describe_configs([ConfigResource("topic", topic)])) for topic in PARTITIONS}
        return {topic: {name: entry.value for name, entry in config.items()} for topic, config in described.items()}
