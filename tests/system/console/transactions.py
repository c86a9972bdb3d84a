"""The records of a topic beside aborted and open transactions."""

from browser import CONSOLE, create_topic, look, values, visit
from confluent_kafka import Producer
from playwright.sync_api import expect
from programs import KAFKA, server

HELD_BACK = "An open transaction holds back the records of partition 0 of orders from offset 201 on."


def send(producer: Producer, value: str, n_records: int) -> None:
    """Begins a transaction with these records."""
    producer.begin_transaction()
    for _ in range(n_records):
        producer.produce("orders", value)
    producer.flush()


def check_an_open_transaction_is_explained_and_an_aborted_one_is_no_damage() -> None:
    with server(f"--kafka-addr {KAFKA}"):
        create_topic("orders", 1)
        producer = Producer({"bootstrap.servers": KAFKA, "transactional.id": "shop", "transaction.timeout.ms": 600_000})
        producer.init_transactions()
        send(producer, "committed", 1)
        producer.commit_transaction()
        send(producer, "aborted", 200)
        producer.abort_transaction()
        send(producer, "open", 1)
        with visit(f"{CONSOLE}#/topics/orders") as page:
            expect(values(page)).to_have_text(["committed"])
            expect(page.get_by_text("1 of 1 record")).to_be_visible()
            expect(page.get_by_text(HELD_BACK)).to_be_visible()
            expect(page.locator(".problem")).to_have_count(0)
            look(page, "open-transaction")
        with visit(f"{CONSOLE}#/logs/orders?live=true") as page:
            expect(page.get_by_text(HELD_BACK)).to_be_visible()
            expect(page.get_by_text("append offset 202")).to_be_visible()
            producer.commit_transaction()
            expect(values(page).first).to_have_text("open")
            expect(page.get_by_text(HELD_BACK)).to_have_count(0)
