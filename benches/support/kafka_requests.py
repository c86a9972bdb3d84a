"""Kafka's requests about all partitions of a topic, for benchmarks that count what they cost."""

from struct import pack, unpack_from

from kafka_wire import Connection, array, batch_of_one, string

PRODUCE, FETCH, LIST_OFFSETS, METADATA, OFFSET_COMMIT, OFFSET_FETCH = 0, 1, 2, 3, 8, 9
CREATE_TOPICS, DELETE_TOPICS = 19, 20


def of_topic(partitions: list[bytes]) -> bytes:
    """All requests are about the topic `t`."""
    return array([string("t") + array(partitions)])


class Kafka(Connection):
    """A connection that sends one request at a time, and fails on any error."""

    def call_each(self, api: int, version: int, body: bytes, layout: str) -> list[tuple[int, ...]]:
        """Returns each partition's result. `layout` has its fields, of which the second is the error code."""
        response = self.call(api, version, body)
        (n_partitions,) = unpack_from(">i", response, 7)
        n_bytes = len(pack(layout, *[0] * (len(layout) - 1)))
        results = [unpack_from(layout, response, 11 + index * n_bytes) for index in range(n_partitions)]
        assert not any(result[1] for result in results), f"request {api} failed: {results[:3]}"
        return results

    def create(self, n_partitions: int, topic: str = "t") -> None:
        new = string(topic) + pack(">ihii", n_partitions, -1, 0, 0)
        response = self.call(CREATE_TOPICS, 2, array([new]) + pack(">ib", 60_000, 0))
        assert unpack_from(">h", response, 10 + len(topic)) == (0,), response

    def delete(self) -> None:
        response = self.call(DELETE_TOPICS, 1, array([string("t")]) + pack(">i", 60_000))
        assert response.endswith(b"\0\0"), response

    def commit(self, group: str, n_partitions: int, offset: int) -> None:
        offsets = of_topic([pack(">iq", index, offset) + string("") for index in range(n_partitions)])
        self.call_each(OFFSET_COMMIT, 2, string(group) + pack(">ihq", -1, 0, -1) + offsets, ">ih")

    def ends(self, n_partitions: int) -> list[int]:
        latest = of_topic([pack(">iq", index, -1) for index in range(n_partitions)])
        return [result[3] for result in self.call_each(LIST_OFFSETS, 1, pack(">i", -1) + latest, ">ihqq")]

    def produce(self, n_partitions: int, sequence: int) -> None:
        """Appends one record to each partition, as an idempotent producer."""
        batch = batch_of_one(7, sequence)
        batches = of_topic([pack(">i", index) + batch for index in range(n_partitions)])
        self.call_each(PRODUCE, 3, pack(">hhi", -1, -1, 60_000) + batches, ">ihqq")
