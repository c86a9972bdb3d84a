"""Sorting and counting topics and groups."""

import re

from browser import CONSOLE, PHONE, call, create_topic, look, produce, visit
from playwright.sync_api import Locator, Page, Route, expect
from programs import server


def names(page: Page) -> Locator:
    return page.locator(".card:has(.total) td:first-child a")


def shorten_pages(page: Page) -> None:
    """Makes the API's pages as short as 20 items, since creating more than 1,000 would take long."""

    def limited(route: Route) -> None:
        route.continue_(url=route.request.url + ("&" if "?" in route.request.url else "?") + "limit=20")

    page.route(re.compile(r"/v1/(topics|groups)(\?|$)"), limited)
    with page.expect_request(re.compile("after=")):
        page.reload()


def check_topics_are_sorted_and_counted_across_pages() -> None:
    topics = [f"topic-{number:02}" for number in range(55)]
    with server():
        for topic in topics:
            create_topic(topic, 1)
        for topic, n_bytes in ("topic-54", 90_000), ("topic-03", 50_000), ("topic-30", 9_000):
            produce(topic, 0, [{"text": "x" * n_bytes}])
        with visit(CONSOLE) as page:
            shorten_pages(page)
            expect(page.get_by_text("55 topics and the default log")).to_be_visible()
            expect(names(page)).to_have_text(["@default", *topics[:49]])
            page.get_by_role("link", name="Name").click()
            expect(names(page)).to_have_text(topics[:4:-1])
            page.get_by_role("link", name="Next page").click()
            expect(names(page)).to_have_text([*topics[4::-1], "@default"])
            expect(page.get_by_text("51–56 of 56")).to_be_visible()
            page.get_by_role("link", name="Size").click()
            expect(page.locator("[aria-sort=descending]")).to_have_text("Size")
            assert names(page).all_inner_texts()[:3] == ["topic-54", "topic-03", "topic-30"]
            look(page, "sorted-topics")
            page.get_by_label("Find a topic").fill("3")
            page.keyboard.press("Enter")
            expect(page.locator(".total")).to_have_text("15 topics")
            assert names(page).all_inner_texts()[:3] == ["topic-03", "topic-30", "topic-13"]
        with visit(f"{CONSOLE}#/?sort=size", **PHONE) as page:
            expect(names(page).first).to_have_text("topic-54")
            look(page, "sorted-topics-phone")


def check_groups_are_sorted_by_lag_across_pages() -> None:
    with server():
        create_topic("orders", 1)
        # Each group lags by the number of those that are created after it.
        groups = [f"team-{number * 7 % 25:02}" for number in range(24, -1, -1)]
        for group in groups:
            produce("orders", 0, [{"text": "x"}])
            call("POST", f"groups/{group}/reset", {"topic": "orders", "to": "end"})
        with visit(f"{CONSOLE}#/groups") as page:
            shorten_pages(page)
            expect(page.locator(".total")).to_have_text("25 groups")
            expect(names(page)).to_have_text(sorted(groups))
            page.get_by_role("link", name="Lag").click()
            expect(names(page)).to_have_text(groups)
            look(page, "sorted-groups")
            page.get_by_role("link", name="Overview").click()
            expect(page.get_by_text("5 of 24 groups")).to_be_visible()
