"""A topic's records across its partitions."""

import base64
import re
from pathlib import Path

from browser import CONSOLE, TO, call, create_topic, look, opened, press, produce, search, values, visit
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import wait_until
from playwright.sync_api import Page, expect
from programs import KAFKA, run, server

NOON = 1_750_000_000


def walk(page: Page, link: str, pages: list[list[str]]) -> None:
    """Follows a link from page to page. The last one doesn't have it."""
    for number, texts in enumerate(pages):
        if number:
            page.get_by_role("link", name=link).click()
        expect(values(page)).to_have_text(texts)
    expect(page.get_by_role("link", name=link)).to_have_count(0)


def in_pages(texts: list[str]) -> list[list[str]]:
    return [texts[start : start + 50] for start in range(0, len(texts), 50)]


def check_partitions_are_merged_by_time() -> None:
    # Seconds of each partition's records: a burst in one second, a partition that is idle since long, an empty one.
    seconds = [range(0, 80, 2), [40] * 60, range(5), [], range(0, 90, 3)]
    places = [(at, partition, offset) for partition, all in enumerate(seconds) for offset, at in enumerate(all)]
    oldest_first = [f"{partition}/{offset}" for _, partition, offset in sorted(places)]
    with server():
        create_topic("orders", len(seconds))
        for partition in 0, 1, 2, 4:
            records = [
                {"text": f"{partition}/{offset}", "key": f"k{offset}", "timestamp": NOON + at}
                for offset, at in enumerate(seconds[partition])
            ]
            produce("orders", partition, records)
        with visit(CONSOLE) as page:
            expect(page.get_by_role("row").last.get_by_role("cell")).to_contain_text(["orders", "5", "135"])
            expect(page.locator(".tile").first).to_be_visible()
            page.get_by_role("link", name="orders").click()
            walk(page, "Older", in_pages(oldest_first[::-1]))
            walk(page, "Newer", in_pages(oldest_first[::-1])[::-1])
            page.get_by_role("link", name="Oldest").click()
            walk(page, "Newer", in_pages(oldest_first))
            search(page, key="k4")
            expect(values(page)).to_have_text(["1/4", "4/4", "0/4", "2/4"])
            search(page, offset=f"@{NOON + 78}")
            expect(values(page)).to_have_text(["0/39", "4/26", "4/27", "4/28", "4/29"])
            search(page, offset="3")
            expect(page.get_by_role("alert")).to_contain_text("choose one")
            page.get_by_label("Partition").select_option("2")
            expect(values(page)).to_have_text(["2/3", "2/4"])
            run(f"proglog logs delete orders~3 --yes {TO}")
            page.goto(f"{CONSOLE}#/topics/orders")
            expect(page.get_by_role("alert")).to_contain_text("Partition 3 is missing")
            expect(values(page).first).to_have_text("4/29")
            page.get_by_role("link", name="Partitions").click()
            expect(page.get_by_role("row").last).to_contain_text("hidden from Kafka's clients")
            look(page, "hole")


def check_a_search_finds_the_newest_matches_of_all_partitions() -> None:
    # Matches that are dense but far from the end, that are spread, and one at the very start.
    matches = [range(100, 170), range(0, 6000, 400), [0]]
    found = sorted((offset, partition) for partition, offsets in enumerate(matches) for offset in offsets)
    with server():
        create_topic("orders", len(matches))
        for partition, offsets in enumerate(matches):
            texts = [f"hit {partition}/{offset}" if offset in offsets else "other" for offset in range(6000)]
            produce("orders", partition, [{"text": text, "timestamp": NOON + at} for at, text in enumerate(texts)])
        with visit(f"{CONSOLE}#/topics/orders?text=hit") as page:
            walk(page, "Older", in_pages([f"hit {partition}/{offset}" for offset, partition in reversed(found)]))


def check_a_live_tail_follows_all_partitions() -> None:
    with server():
        create_topic("orders", 12)
        produce("orders", 0, [{"text": "hit 0"}])
        with visit(f"{CONSOLE}#/topics/orders?text=hit&live=true") as page:
            expect(values(page)).to_have_text(["hit 0"])
            call("PATCH", "topics/orders", {"partitions": 13})
            for partition in range(1, 13):
                produce("orders", partition, [{"text": f"hit {partition}"}, {"text": "other"}])
            expect(values(page)).to_have_count(13)
            assert set(values(page).all_inner_texts()) == {f"hit {partition}" for partition in range(13)}
            produce("orders", 7, [{"text": f"hit {number}"} for number in range(250)])
            expect(values(page).first).to_have_text("hit 249")
            page.get_by_role("link", name="50 offsets").click()
            expect(values(page).first).to_have_text("hit 49")


def check_a_value_is_copied_and_downloaded_as_stored() -> None:
    text = '{"order":9007199254740993,"note":"' + "é" * 9000 + '"}'
    binary = base64.b64encode(bytes(range(256))).decode()
    with server():
        create_topic("orders", 2)
        produce("orders", 0, [{"value": binary}])
        produce("orders", 1, [{"text": text, "created_ms": NOON * 1000}])
        options = {"permissions": ["clipboard-read", "clipboard-write"], "timezone_id": "UTC"}
        with visit(f"{CONSOLE}#/topics/orders", **options) as page:
            opened(page, 0)
            opened(page, 1)
            expect(page.locator(".created")).to_have_text(re.compile(r"Producer.*2025-06-15 15:06:40.000 \+00:00"))
            files = {"orders~1-0.txt": text.encode(), "orders-0.bin": bytes(range(256))}
            for index, (name, content) in enumerate(files.items()):
                with page.expect_download() as started:
                    page.get_by_role("button", name="Download", exact=True).nth(index).click()
                assert started.value.suggested_filename.replace("_", "~") == name
                assert Path(started.value.path()).read_bytes() == content
            page.evaluate("window.clipboard = navigator.clipboard")
            for label, copied in ("Copy", text), ("Copy base64", binary):
                press(page, label)
                wait_until("it is copied", lambda copied=copied: page.evaluate("clipboard.readText()") == copied)
                # As for a server without TLS on another machine.
                page.evaluate("delete Navigator.prototype.clipboard")


def check_a_compacted_topic_is_paged_across_its_gaps() -> None:
    # Records that stay: a run at the start, a few far apart, and the last one.
    kept = [*range(40), *range(500, 4000, 500), 3999]
    records = [{"key": f"{n}" if n in kept[:-1] else "k", "text": f"{n}", "timestamp": NOON + n} for n in range(4000)]
    oldest_first = [f"{offset}" for offset in kept for _partition in range(2)]
    with server("--compact-delay 0s"):
        create_topic("prices", 2)
        for partition in range(2):
            produce("prices", partition, records)
        with visit(f"{CONSOLE}#/topics/prices") as page:
            page.get_by_role("link", name="Settings").click()
            press(page, "Configure")
            page.get_by_label("Keep only the newest").select_option("yes")
            page.get_by_label("Compress").select_option("yes")
            press(page, "Save")
            expect(page.get_by_role("dialog")).to_contain_text("Compaction will remove")
            press(page, "Save and remove")
            logs = ["logs/prices", "logs/prices~1"]
            wait_until("both partitions are compacted", lambda: all("removed" in call("GET", log) for log in logs))
            page.get_by_role("link", name="Records").click()
            expect(page.get_by_text("2 partitions · 8,000 offsets")).to_be_visible()
            expect(page.get_by_role("status")).to_have_text("50 records shown, newest first")
            walk(page, "Older", in_pages(oldest_first[::-1]))
            walk(page, "Newer", in_pages(oldest_first[::-1])[::-1])
            page.get_by_role("link", name="Partitions").click()
            expect(page.get_by_role("columnheader").nth(2)).to_have_text("Offsets")
            page.get_by_role("link", name="prices~1").click()
            expect(
                page.get_by_text(re.compile("4,000 offsets .*has removed 3,952 records.*packing saves"))
            ).to_be_visible()
            search(page, offset="3001")
            expect(values(page)).to_have_text(["3500", "3999"])
            look(page, "compacted")
            press(page, "Append")
            expect(page.get_by_role("dialog").get_by_label("Key", exact=True)).to_be_visible()
            page.goto(CONSOLE)
            expect(page.get_by_role("row", name="prices")).to_contain_text("8,000 offsets")


def check_a_retention_that_waits_is_shown_before_it_starts() -> None:
    with server(f"--kafka-addr {KAFKA}"):
        admin = AdminClient({"bootstrap.servers": KAFKA})
        config = {"cleanup.policy": "compact", "retention.ms": "604800000", "retention.bytes": f"{1 << 30}"}
        admin.create_topics([NewTopic("prices", 2, config=config)])["prices"].result()
        produce("prices", 1, [{"key": "tea", "text": "1.50", "timestamp": NOON}])
        with visit(f"{CONSOLE}#/topics/prices") as page:
            for view in ["logs/prices~1", "topics/prices"]:
                page.goto(f"{CONSOLE}#/{view}?tab=settings")
                expect(page.get_by_role("table")).to_contain_text("7d once compaction is off")
                expect(page.get_by_role("table")).not_to_contain_text("unlimited")
            press(page, "Configure")
            expect(page.get_by_label("Size limit")).to_have_attribute("placeholder", "1 GiB once compaction is off")
            page.get_by_label("Keep only the newest").select_option("no")
            press(page, "Save")
            expect(page.get_by_role("dialog")).to_contain_text(re.compile("older than 7 days.* 1 of 1 "))
            press(page, "Save and remove")
            expect(page.get_by_role("table")).to_contain_text("7dSize limit1 GiB")
            press(page, "Configure")
            expect(page.get_by_role("dialog")).to_contain_text("the least that is kept")
