"""The state of a view in its links: the search, its starting point, and the opened records."""

import re
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from browser import CONSOLE, TO, create_topic, look, opened, produce, search, values, visit
from downloads import download
from playwright.sync_api import expect
from programs import background, run, server


def check_every_link_keeps_the_search() -> None:
    matches = [f"{number}" for number in range(4000, 0, -1) if "order-32" in f"order-{number}"]
    with server():
        create_topic("orders", 1)
        produce("orders", 0, [{"key": f"order-{number}", "text": f"{number}"} for number in range(4000)])
        with visit(f"{CONSOLE}#/topics/orders") as page:
            page.get_by_label("Contains", exact=True).check()
            search(page, key="order-32")
            expect(values(page)).to_have_text(matches[:50])
            page.get_by_role("link", name="Older").click()
            expect(values(page)).to_have_text(matches[50:100])
            assert download(page)[1].count("\n") == len(matches) == 111
            page.get_by_role("link", name="Settings").click()
            expect(page.get_by_role("table")).to_be_visible()
            page.get_by_role("link", name="Records").click()
            expect(values(page)).to_have_text(matches[50:100])
            oldest = matches[::-1]
            for link, found in ("Oldest", oldest[:50]), ("Newer", oldest[50:100]), ("Newest", matches[:50]):
                page.get_by_role("link", name=link).click()
                expect(values(page)).to_have_text(found)


def check_a_link_shows_the_opened_records() -> None:
    with server():
        create_topic("orders", 2)
        produce("orders", 1, [{"text": f"order {number}"} for number in range(60)])
        with visit(f"{CONSOLE}#/topics/orders") as page:
            opened(page, 0)
            opened(page, 45)
            page.locator(".opener").first.click()
            link = page.url
        with visit(link) as page:
            expect(page.locator(".details pre")).to_have_text(["order 14"])
            expect(page.locator(".details pre")).to_be_in_viewport()
            expect(values(page)).to_have_count(50)
        produce("orders", 0, [{"text": "newer"}] * 50)
        with visit(link) as page:
            expect(page.locator(".details pre")).to_have_text(["order 14"])
            expect(page.locator(".details pre")).to_be_in_viewport()
            look(page, "linked-record")
            page.goto(link.replace("1-14", "1-99"))
            expect(page.get_by_role("alert")).to_contain_text("The link's record can't be shown")


def check_a_live_tail_keeps_an_opened_record_in_sight() -> None:
    with server():
        create_topic("orders", 1)
        produce("orders", 0, [{"text": "first"}])
        with visit(f"{CONSOLE}#/topics/orders?live=true") as page:
            details = opened(page, 0).element_handle()
            with background(f"proglog -q --log orders append {TO} >appended < <(while seq 50; do sleep 0.05; done)"):
                # The summary goes on counting.
                expect(page.get_by_text(re.compile(r"1 partition · \d+,\d+ records"))).to_be_visible()
                expect(page.get_by_role("status")).to_contain_text("Paused")
                assert details.is_visible()
                expect(page.locator(".details pre")).to_be_in_viewport()
                look(page, "paused-tail")
                page.locator(".opener").click()
                expect(page.get_by_text("to keep up").last).to_be_attached()
                expect(page.get_by_role("status")).to_have_text("Live, newest first")


def check_a_starting_point_is_what_since_takes() -> None:
    # In this zone it is afternoon, so no day ends and no time of day passes during the check.
    zones = (ZoneInfo(f"Etc/GMT{hours:+}") for hours in range(-14, 13))
    zone = next(zone for zone in zones if datetime.now(zone).hour == 15)
    midnight = datetime.now(zone).replace(hour=0, minute=0, second=0, microsecond=0)
    times = [midnight + timedelta(hours=hours, minutes=15) for hours in range(-24, 13)]
    with server():
        create_topic("orders", 1)
        produce("orders", 0, [{"text": f"{time:%a %H:%M}", "timestamp": time.isoformat()} for time in times])
        with visit(f"{CONSOLE}#/topics/orders", timezone_id=zone.key) as page:
            for typed, first in (
                ("10:30", 35),
                ("yesterday 22:00", 22),
                ("20:00", 20),
                ("today 9:15:01", 34),
                ("Yesterday", 0),
                (f"{midnight:%Y-%m-%d} 03:00", 27),
            ):
                since = run(f"TZ={zone.key} proglog read --topic orders --since '{typed}' {TO}").splitlines()
                assert since == [f"{time:%a %H:%M}" for time in times[first:]], (typed, since)
                search(page, offset=typed)
                expect(values(page)).to_have_text(since)
            search(page, offset="10:30")
            pinned = midnight.replace(hour=10, minute=30).isoformat(" ", "minutes")
            expect(page.get_by_label("From offset or time")).to_have_value(f"{pinned[:16]} {pinned[16:]}")
            link = page.url
            for typed, n_records in ("25:30", 5), ("010:30", 20):
                search(page, offset=typed)
                expect(values(page)).to_have_count(n_records)
            search(page, offset="soon")
            expect(page.get_by_role("alert")).to_contain_text("`soon` is not a time: use 22:00")
        with visit(link, timezone_id="Asia/Kathmandu") as page:
            expect(values(page)).to_have_count(2)


def check_a_span_has_exactly_the_records_of_its_times() -> None:
    # Every other record has come an hour late, and is stored among newer ones.
    noon = 1_750_000_000
    own = [noon + number - 3600 * (number % 2) for number in range(300)]
    records = [{"text": f"{n}", "timestamp": noon + n, "created_ms": at * 1000} for n, at in enumerate(own)]
    with server():
        create_topic("orders", 1)
        produce("orders", 0, records)
        with visit(f"{CONSOLE}#/topics/orders") as page:
            for span, numbers in (f"@{noon + 100}", range(100, 300, 2)), (f"@{noon - 3500}:{noon}", range(101, 300, 2)):
                texts = [f"{number}" for number in numbers]
                search(page, offset=span)
                expect(values(page)).to_have_text(texts[:50])
                expect(page.get_by_role("link", name="Older")).to_have_count(0)
                page.get_by_role("link", name="Newer").click()
                expect(values(page)).to_have_text(texts[50:])
                assert download(page)[1].count("\n") == len(texts)
