"""Produces to the topic `orders`, and consumes three records in the group `mailer`. Needs confluent-kafka."""

from confluent_kafka import Consumer, Producer

server = {"bootstrap.servers": "127.0.0.1:9092"}
producer = Producer({**server, "enable.idempotence": True})
producer.produce("orders", b"three")
producer.flush()

consumer = Consumer({**server, "group.id": "mailer", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
for message in consumer.consume(3):
    print(message.offset(), message.value())
consumer.close()
