"""Runs the shared checks of stock clients, and avoids a fault of kafka-python 3.0: shared_clients.py SCRIPT BROKER

A consumer that has joined before it knew its topic's partitions joins again. If `poll` times out while it waits for
that second assignment, it never takes the assignment. On a busy machine that fails a check now and then.
"""

import runpy
import sys

import kafka


class InformedConsumer(kafka.KafkaConsumer):
    def __init__(self, *topics: str, **settings: object) -> None:
        super().__init__(*topics, **settings)
        for topic in topics:
            self.partitions_for_topic(topic)


kafka.KafkaConsumer = InformedConsumer
if __name__ == "__main__":
    sys.argv.pop(0)
    runpy.run_path(sys.argv[0], run_name="__main__")
