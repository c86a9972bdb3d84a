"""A member that copies each record in a transaction, until any error: group_copier.py BROKERS ID PROTOCOL"""

import logging
import sys

import confluent_kafka as ck
from broker import QUICK, WAIT, consumer, transactional_producer

logging.disable()
brokers, name, protocol = sys.argv[1:]
timeouts = {"session_timeout_ms": 3000, "heartbeat_interval_ms": 500} if protocol == "classic" else {}
producer = transactional_producer(name, bootstrap_servers=brokers)
options = {"bootstrap_servers": brokers, "group_protocol": protocol, "enable_auto_commit": False}
with consumer("copiers", **options, **timeouts, **QUICK) as member:
    member.subscribe(["input"])
    while not (record := member.poll()).error():
        producer.begin_transaction()
        producer.produce("output", f"{record.offset()} {name}", partition=record.partition())
        offsets = [ck.TopicPartition("input", record.partition(), record.offset() + 1)]
        producer.send_offsets_to_transaction(offsets, member.consumer_group_metadata(), WAIT)
        producer.commit_transaction(WAIT)
