"""Appending to a topic, sending a record again, deleting a key, and emptying a topic."""

from pathlib import Path

from browser import (
    CONSOLE,
    PHONE,
    TO,
    binary,
    call,
    create_topic,
    exported,
    look,
    opened,
    press,
    produce,
    sign_in_with_token,
    values,
    visit,
)
from confluent_kafka import Producer
from playwright.sync_api import Page, Route, expect
from programs import KAFKA, run, server

LONG_AGO = 1_750_000_000


def produce_keys(topic: str, partitioner: str, keys: list[bytes]) -> None:
    """Lets librdkafka choose the partitions."""
    producer = Producer({"bootstrap.servers": KAFKA, "partitioner": partitioner})
    for key in keys:
        producer.produce(topic, b"first", key)
    assert producer.flush(30) == 0


def append(page: Page, text: str, key: str) -> None:
    press(page, "Append")
    page.get_by_label("Value", exact=True).fill(text)
    page.get_by_label("Key (optional)").fill(key)


def check_the_key_or_the_user_chooses_the_partition() -> None:
    keys = [number.to_bytes(4) for number in range(100)]
    with server(f"--kafka-addr {KAFKA}"):
        for topic, partitioner in ("java", "murmur2_random"), ("python", "consistent_random"):
            create_topic(topic, 12)
            produce_keys(topic, partitioner, keys)
        with visit(f"{CONSOLE}#/topics/java") as page:
            append(page, "second", "hex:0000002a")
            look(page, "append")
            press(page, "Append")
            expect(values(page).first).to_have_text("second")
            first, second = exported("java", "--key-hex 0000002a")
            assert first["partition"] == second["partition"], (first, second)
            receipt = f"Appended to partition {first['partition']} of java at offset {second['offset']}."
            expect(page.get_by_text(receipt)).to_be_visible()
            other = (first["partition"] + 1) % 12
            append(page, "third", "hex:0000002a")
            page.get_by_role("dialog").locator("[name=partition]").select_option(str(other))
            press(page, "Append")
            expect(page.get_by_text(f"Appended to partition {other} of java")).to_be_visible()

            page.goto(f"{CONSOLE}#/topics/python")
            expect(page.get_by_role("heading")).to_contain_text("python")
            append(page, "second", "hex:0000002a")
            press(page, "Append")
            expect(page.get_by_role("alert")).to_contain_text("Nothing was stored")
            expect(page.get_by_label("Partitioner")).to_have_value("crc32")
            look(page, "partitioner")
            press(page, "Append")
            expect(values(page).first).to_have_text("second")
            first, second = exported("python", "--key-hex 0000002a")
            assert first["partition"] == second["partition"], (first, second)


def check_a_record_is_sent_again_once_and_with_the_present_time() -> None:
    headers = [{"name": "trace", **binary(b"\xff")}, {"name": "to", "value": None}]
    content = {"key": binary(b"\xfd"), "headers": headers, **binary(b"\x80\0")}
    with server(f"--kafka-addr {KAFKA}"):
        create_topic("failed", 20)
        create_topic("orders", 12)
        produce_keys("orders", "murmur2_random", [b"\xfd"])
        produce("failed", 17, [{**content, "timestamp": LONG_AGO, "created_ms": 1}])
        with visit(f"{CONSOLE}#/topics/failed") as page:

            def lose_the_response(route: Route) -> None:
                route.fetch()
                route.abort()

            page.route("**/v1/topics/orders/records*", lose_the_response, times=1)
            details = opened(page, 0)
            press(page, "Send again")
            page.get_by_label("Topic").select_option("orders")
            look(page, "send-again")
            press(page, "Send")
            expect(page.get_by_role("alert")).to_contain_text("doesn't respond")
            press(page, "Send")
            expect(details).to_contain_text("of orders at offset 1.")
            look(page, "sent")
            first, copy = exported("orders")
            assert copy == {"partition": first["partition"], "offset": 1, "timestamp": copy["timestamp"], **content}
            assert copy["timestamp"] >= first["timestamp"] and copy["partition"] > 0, copy
            press(page, "Send again")
            page.get_by_label("Topic").select_option("@default")
            press(page, "Send")
            details.get_by_role("link", name="offset 0").click()
            expect(page.get_by_role("heading")).to_contain_text("@default")
            expect(values(page)).to_have_text(["hex:80 00"])


def check_a_key_is_deleted_in_its_own_partition() -> None:
    with server():
        call("PUT", "topics/prices", {"partitions": 3, "compact": True})
        # No partitioner would choose both partitions.
        for partition in 1, 2:
            produce("prices", partition, [{"key": binary(b"\xff"), "text": f"in {partition}"}])
        with visit(f"{CONSOLE}#/topics/prices", **PHONE) as page:
            expect(values(page)).to_have_text(["in 2", "in 1"])
            for index, partition in enumerate([2, 1]):
                details = opened(page, index)
                press(page, "Delete key")
                expect(page.get_by_role("dialog")).to_contain_text("hex:ff")
                look(page, "delete-key")
                press(page, "Delete")
                expect(details).to_contain_text(f"Appended to partition {partition} of prices at offset 1.")
        markers = [(each["partition"], each["key"], each["value"]) for each in exported("prices")[2:]]
        assert markers == [(2, binary(b"\xff"), None), (1, binary(b"\xff"), None)], markers


def check_a_topic_is_emptied_except_for_what_is_held() -> None:
    def empty(page: Page) -> None:
        page.get_by_role("link", name="Settings").click()
        press(page, "Empty topic")
        page.get_by_label("Type its name").fill("orders")
        look(page, "empty-topic")
        press(page, "Empty")

    with server():
        create_topic("orders", 3)
        for partition in range(3):
            produce("orders", partition, [{"text": f"in {partition}"}])
        run(f"proglog --log orders~1 cursors set audit 0 --hold {TO}")
        with visit(f"{CONSOLE}#/topics/orders") as page:
            empty(page)
            expect(page.get_by_role("alert")).to_contain_text("Records are left in partition 1")
            expect(values(page)).to_have_text(["in 1"])
            look(page, "held")
            run(f"proglog --log orders~1 cursors set audit 1 {TO}")
            empty(page)
            expect(page.get_by_text("The topic was emptied.")).to_be_visible()
            expect(page.get_by_text("No records are left.")).to_be_visible()
        assert exported("orders") == []


def check_buttons_follow_the_permissions() -> None:
    rules = ["reader, failed, consume", "mender, failed, consume", "mender, orders, produce"]
    rules += ["owner, failed, consume", "owner, failed, produce", "owner, failed, admin"]
    Path("policy.csv").write_text("".join(f"p, {rule}\n" for rule in rules))
    run("umask 077; openssl rand -hex 32 >key")
    run("for topic in failed orders; do proglog -d data topics create $topic; done")
    run("echo one | proglog -d data --log failed append --key k")
    # Each user's buttons that write, and the topics to which a record can be sent.
    users = {"reader": ([], []), "mender": (["Send again"], ["orders"])}
    users["owner"] = (["Send again", "Delete key"], ["failed"])
    with server("--token-key key --acl-policy-file policy.csv"):
        for user, (buttons, topics) in users.items():
            with visit(f"{CONSOLE}#/topics/failed") as page:
                sign_in_with_token(page, user)
                expect(opened(page, 0).get_by_role("button")).to_have_text(["Copy", "Download", *buttons])
                if topics:
                    press(page, "Send again")
                    expect(page.get_by_label("Topic").locator("option")).to_have_text(["Choose one", *topics])
                    press(page, "Cancel")
                page.get_by_role("link", name="Settings").click()
                expect(page.get_by_role("table")).to_be_visible()
                expect(page.get_by_role("button", name="Empty topic")).to_have_count(int(user == "owner"))


def check_a_reader_has_no_buttons_for_changes() -> None:
    rules = ["reader, orders, consume", "reader, group:billing, describe", "tenant, team-a, admin"]
    rules += ["member, orders, consume", "member, group:billing, consume"]
    Path("policy.csv").write_text("".join(f"p, {rule}\n" for rule in rules))
    run("umask 077; openssl rand -hex 32 >key; proglog -d data topics create orders")
    run("echo one | proglog -d data --log orders append")
    run("proglog -d data groups reset billing --topic orders --to start --yes")
    # A text that shows that a view has loaded, and the buttons that only read.
    views = {
        "": ("1 topic", []),
        "topics/orders": ("1 of 1 record", ["Search", "Live tail", "Download as JSON lines", ""]),
        "topics/orders?tab=settings": ("Keep records for", []),
        "groups/billing": ("0 members", []),
    }
    with server("--token-key key --acl-policy-file policy.csv"), visit(CONSOLE) as page:
        buttons = page.get_by_role("main").get_by_role("button")
        sign_in_with_token(page, "reader")
        for view, (loaded, reading) in views.items():
            page.goto(f"{CONSOLE}#/{view}")
            expect(page.get_by_text(loaded)).to_be_visible()
            expect(buttons).to_have_text(reading)
        press(page, "Sign out")
        sign_in_with_token(page, "member")
        expect(buttons).to_have_text(["Reset offsets", "Delete group"])

        # This user may create one topic, and sees none before that.
        page.goto(CONSOLE + "#/")
        press(page, "Sign out")
        sign_in_with_token(page, "tenant")
        press(page, "Create topic")
        page.get_by_label("Name").fill("team-a")
        press(page, "Create")
        expect(page.get_by_role("heading")).to_have_text(["Topics / team-a"])
