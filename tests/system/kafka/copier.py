"""A consume-transform-produce worker. As a program, it is killed within a transaction: copier.py BROKERS ID TIMEOUT"""

import os
import signal
import sys
from typing import Self

import confluent_kafka as ck
from broker import QUICK, WAIT, consumer, take, transactional_producer

INPUT, OUTPUTS, GROUP = "input", ["left", "right"], "copiers"
N_PARTITIONS, BATCH_RECORDS = 2, 5


def partitions_of(*topics: str) -> list[ck.TopicPartition]:
    return [ck.TopicPartition(topic, number) for topic in topics for number in range(N_PARTITIONS)]


class Copier:
    """Copies the input to both outputs, from the group's offsets on. Only a member joins the group."""

    def __init__(self, brokers: str, name: str, is_member: bool = False, timeout_ms: int = 1000 * WAIT) -> None:
        self.producer = transactional_producer(name, bootstrap_servers=brokers, transaction_timeout_ms=timeout_ms)
        self.consumer = consumer(GROUP, bootstrap_servers=brokers, enable_auto_commit=False, **QUICK).thing
        if is_member:
            self.consumer.subscribe([INPUT])
        else:
            self.rewind()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.consumer.close()

    def rewind(self) -> None:
        """Continues at the group's committed offsets."""
        self.consumer.assign(partitions_of(INPUT))

    def write(self, fate: str) -> list[ck.TopicPartition]:
        """Begins a transaction with the next batch, and returns the offsets after it. Each copy names its fate."""
        batch = take(self.consumer, BATCH_RECORDS)
        self.producer.begin_transaction()
        for record in batch:
            for topic in OUTPUTS:
                self.producer.produce(topic, f"{record.value().decode()} {fate}", partition=record.partition())
        assert self.producer.flush(WAIT) == 0
        ends = {record.partition(): record.offset() + 1 for record in batch}
        return [ck.TopicPartition(INPUT, *end) for end in ends.items()]

    def prepare(self, fate: str) -> None:
        """Does all that a transaction needs, except for its commit."""
        self.producer.send_offsets_to_transaction(self.write(fate), self.consumer.consumer_group_metadata(), WAIT)

    def copy(self) -> None:
        self.prepare("committed")
        self.producer.commit_transaction(WAIT)


if __name__ == "__main__":
    copier = Copier(sys.argv[1], sys.argv[2], timeout_ms=int(sys.argv[3]))
    copier.prepare("killed")
    os.kill(os.getpid(), signal.SIGKILL)
