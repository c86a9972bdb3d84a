"""Members of a group that run in threads, and note what they are assigned and what they read."""

import threading
import time
from collections import defaultdict
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Self

import confluent_kafka as ck
from broker import consumer
from nodes import TIMEOUT_SECONDS, wait_until


class Members:
    """The group has the name of its topic."""

    def __init__(self, brokers: str, topic: str, n_partitions: int) -> None:
        self.brokers, self.topic, self.n_partitions = brokers, topic, n_partitions
        self.owners: dict[int, str] = {}
        self.revoked: list[int] = []
        # The time and the offset of each record that was read, by partition.
        self.records: dict[int, list[tuple[float, int]]] = defaultdict(list)
        self._running: dict[str, tuple[threading.Event, Future[None]]] = {}
        self._pool = ThreadPoolExecutor(100)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        for stop, _member in self._running.values():
            stop.set()
        # After a failure or Ctrl-C the servers may be gone, and a consumer that closes waits for them.
        if failure is None:
            self.stop(*self._running)

    def start(self, name: str, **settings: object) -> None:
        stop = threading.Event()
        self._running[name] = stop, self._pool.submit(self._run, name, stop, settings)

    def stop(self, *names: str) -> None:
        for name in names:
            self._running[name][0].set()
        for name in names:
            self._running.pop(name)[1].result(TIMEOUT_SECONDS)

    def settle(self) -> None:
        """Waits until all partitions have an owner, and all members have about as many."""

        def is_settled() -> bool:
            for _, member in self._running.values():
                if member.done():
                    member.result()
            owners = list(self.owners.values())
            shares = [owners.count(name) for name in self._running]
            return sum(shares) == self.n_partitions and max(shares) - min(shares) <= 1

        wait_until(f"{', '.join(self._running)} share the partitions", is_settled)

    def _run(self, name: str, stop: threading.Event, settings: dict[str, object]) -> None:
        def assigned(_: ck.Consumer, partitions: list[ck.TopicPartition]) -> None:
            for each in partitions:
                assert self.owners.setdefault(each.partition, name) == name, f"{each} has TWO READERS"

        def revoked(_: ck.Consumer, partitions: list[ck.TopicPartition]) -> None:
            for each in partitions:
                del self.owners[each.partition]
                self.revoked.append(each.partition)

        with consumer(self.topic, bootstrap_servers=self.brokers, **settings) as member:
            member.subscribe([self.topic], on_assign=assigned, on_revoke=revoked)
            while not stop.is_set():
                if (message := member.poll(0.1)) is not None:
                    assert not message.error(), message.error()
                    self.records[message.partition()].append((time.monotonic(), message.offset()))
