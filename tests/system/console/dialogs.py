"""What dialogs say before they remove records, and how they are closed."""

import re

from browser import CONSOLE, PHONE, TO, call, create_topic, look, press, produce, visit
from nodes import wait_until
from playwright.sync_api import Route, expect
from programs import run, server

LONG_AGO = 1_750_000_000
LAPTOP = {"viewport": {"width": 1280, "height": 800}}
SETTINGS = f"{CONSOLE}#/topics/orders?tab=settings"


def settings() -> dict:
    return call("GET", "topics/orders")["settings"]


def old_orders() -> None:
    """4,000 old records, and 12 new ones."""
    create_topic("orders", 2)
    for partition in range(2):
        produce("orders", partition, [{"text": "old", "timestamp": LONG_AGO}] * 2000 + [{"text": "new"}] * 6)


def check_a_second_step_says_how_many_records_a_setting_removes() -> None:
    with server():
        old_orders()
        with visit(SETTINGS, **LAPTOP) as page:
            dialog = page.get_by_role("dialog")
            press(page, "Configure")
            look(page, "configure")
            page.get_by_label("Keep records for").fill("36500d")
            page.keyboard.press("Enter")
            expect(dialog).to_have_count(0)
            assert settings()["retain_age"] == "36500d"

            press(page, "Configure")
            page.get_by_label("Keep records for").fill("1h")
            page.keyboard.press("Enter")
            expect(dialog).to_contain_text(re.compile("Retention will remove .* 1 hour.* 4000 of 4012"))
            look(page, "second-step")
            page.keyboard.press("Enter")
            press(page, "Edit")
            expect(page.get_by_label("Keep records for")).to_have_value("1h")
            assert settings()["retain_age"] == "36500d"
            press(page, "Save")
            page.get_by_role("button", name="Save and remove").dispatch_event("click", {"detail": 2})
            press(page, "Save and remove")
            expect(dialog).to_have_count(0)
            assert settings()["retain_age"] == "1h"


def check_deleting_and_emptying_name_the_records_and_groups() -> None:
    with server():
        old_orders()
        create_topic("other", 1)
        for group, topic, to in ("audit", "orders", "end"), ("billing", "orders", "start"), ("far", "other", "end"):
            call("POST", f"groups/{group}/reset", {"topic": topic, "to": to})
        with visit(SETTINGS) as page:
            for verb in "Empty", "Delete":
                press(page, f"{verb} topic")
                expect(page.get_by_role("dialog")).to_contain_text("removes 4,012 records in 2 partitions")
                expect(page.get_by_role("dialog")).to_contain_text("2 groups: audit (lag 0) and billing (lag 4,012).")
                look(page, f"{verb.lower()}-losses")
                press(page, "Cancel")


def check_an_error_and_the_buttons_stay_in_sight() -> None:
    with server():
        for name, options in ("bad-name", LAPTOP), ("bad-name-phone", PHONE):
            with visit(CONSOLE, **options) as page:
                press(page, "Create topic")
                page.get_by_label("Name").fill("my topic")
                page.keyboard.press("Enter")
                expect(page.get_by_role("alert")).to_contain_text("my topic")
                create = page.get_by_role("button", name="Create", exact=True)
                for part in page.get_by_role("alert"), page.get_by_label("Name"), create:
                    expect(part).to_be_in_viewport(ratio=0.99)
                look(page, name)


def check_a_change_that_was_sent_cannot_be_cancelled() -> None:
    with server():
        create_topic("orders", 1)
        with visit(SETTINGS) as page:
            held: list[Route] = []

            def hold_deletion(route: Route) -> None:
                if route.request.method == "DELETE":
                    held.append(route)
                else:
                    route.fallback()

            page.route("**/v1/topics/orders", hold_deletion)
            press(page, "Delete topic")
            page.get_by_label("Type its name").fill("orders")
            page.keyboard.press("Enter")
            expect(page.get_by_role("button", name="Cancel")).to_be_disabled()
            for _ in range(3):
                page.keyboard.press("Escape")
            page.go_back()
            wait_until("the deletion was sent", lambda: page.evaluate("true") and held)
            assert page.get_by_role("dialog").is_visible()
            held[0].continue_()
            expect(page.get_by_role("cell").get_by_role("link")).to_have_text(["@default"])
            expect(page.get_by_role("dialog")).to_have_count(0)


def check_back_closes_a_dialog_and_then_leaves_the_view() -> None:
    with server():
        create_topic("orders", 1)
        with visit(CONSOLE) as page:
            page.get_by_role("link", name="orders").click()
            for close in page.go_back, lambda: press(page, "Cancel"), lambda: page.keyboard.press("Escape"):
                press(page, "Append")
                expect(page.get_by_role("dialog")).to_be_visible()
                close()
                expect(page.get_by_role("dialog")).to_have_count(0)
                assert page.url == f"{CONSOLE}#/topics/orders", page.url
            press(page, "Append")
            press(page, "Append")
            expect(page.get_by_text("Appended to")).to_be_visible()
            page.go_back()
            expect(page.get_by_role("heading")).to_have_text("Topics")


def check_the_tab_and_its_dialog_follow_the_command_line() -> None:
    with server():
        create_topic("orders", 1)
        with visit(f"{CONSOLE}#/logs/orders?tab=settings") as page:
            for view, age in ("logs", "7d"), ("topics", "8d"):
                page.goto(f"{CONSOLE}#/{view}/orders?tab=settings")
                expect(page.get_by_role("button", name="Configure")).to_have_count(int(view == "topics"))
                expect(page.get_by_role("table")).to_be_visible()
                run(f"proglog topics set orders --retain-age {age} {TO}")
                expect(page.get_by_role("row", name="Keep records for")).to_contain_text(age)
            press(page, "Configure")
            expect(page.get_by_label("Keep records for")).to_have_value("8d")
            page.get_by_label("Longest record").fill("2KiB")
            run(f"proglog topics set orders --retain-age 9d --compress --partitions 2 --max-record-bytes 4KiB {TO}")
            expect(page.get_by_label("Keep records for")).to_have_value("9d")
            expect(page.get_by_label("Compress")).to_have_value("true")
            expect(page.get_by_label("Partitions")).to_have_value("2")
            page.keyboard.press("Enter")
            expect(page.get_by_role("dialog")).to_have_count(0)
        assert [settings()[name] for name in ("retain_age", "compress", "max_record_bytes")] == ["9d", True, 2048]


def check_a_size_has_a_unit() -> None:
    with server():
        create_topic("orders", 1)
        with visit(SETTINGS) as page:
            press(page, "Configure")
            page.get_by_label("Size limit").fill("10")
            press(page, "Save")
            expect(page.get_by_role("alert")).to_contain_text("“Size limit” needs a unit, as in 10 MiB or 10 GiB")
            assert settings()["retain_bytes"] is None
            for shown, n_bytes in ("10 GiB", 10 << 30), ("1.5 GB", 1_500_000_000), ("2000001 B", 2_000_001):
                page.get_by_label("Size limit").fill(shown)
                press(page, "Save")
                expect(page.get_by_role("dialog")).to_have_count(0)
                expect(page.get_by_role("row", name="Size limit")).to_contain_text(shown)
                assert settings()["retain_bytes"] == n_bytes
                press(page, "Configure")
                expect(page.get_by_label("Size limit")).to_have_value(shown)
