"""Downloading a search as JSON lines."""

from pathlib import Path

from browser import CONSOLE, TO, binary, create_topic, look, press, produce, search, values, visit
from playwright.sync_api import Page, expect
from programs import run, server

NOON = 1_750_000_000


def download(page: Page) -> tuple[str, str]:
    """Returns the file's name and its content."""
    with page.expect_download() as started:
        press(page, "Download as JSON lines")
    return started.value.suggested_filename, Path(started.value.path()).read_text()


def check_a_download_has_the_whole_search_and_can_be_imported() -> None:
    unusual = [
        {"key": binary(b"\xff"), "headers": [{"name": "to", "value": None}], "value": None},
        {"created_ms": 2**60 + 1, "text": "hit \u2028\0é\n"},
        # These take several responses.
        *[{"text": "hit " + "x" * 900_000}] * 6,
    ]
    with server():
        create_topic("orders", 3)
        for partition in range(3):
            texts = [f"{['hit', 'other'][at % 2]} {partition}" for at in range(80)]
            produce("orders", partition, [{"text": text, "timestamp": NOON + at} for at, text in enumerate(texts)])
        produce("orders", 2, unusual)
        read = f"proglog read --topic orders --format json {TO}"
        with visit(f"{CONSOLE}#/topics/orders") as page:
            page.get_by_role("link", name="Older").click()
            expect(page.get_by_role("link", name="Newer")).to_be_visible()
            name, whole = download(page)
            assert (name, whole) == ("orders.jsonl", run(read))
            expect(page.get_by_text("orders.jsonl has 248 records.")).to_be_visible()
            look(page, "downloaded")
            search(page, value="hit", offset=f"@{NOON + 10}")
            expect(values(page).first).to_have_text("hit 0")
            assert download(page)[1] == run(f"{read} --grep hit --offset @{NOON + 10}")
        create_topic("copy", 3)
        run(f"proglog append --topic copy --format json {TO}", whole)
        assert run(f"proglog read --topic copy --format json {TO}") == whole


def check_a_download_says_that_it_is_incomplete() -> None:
    run("proglog -d data topics create orders --partitions 2")
    run("seq -f 'order %.0f' 3 | proglog -d data --log orders~0 append")
    (store,) = (store for store in Path("data/logs").rglob("*.store") if b"order 2" in store.read_bytes())
    store.write_bytes(store.read_bytes().replace(b"order 2", b"order X"))
    with server():
        produce("orders", 1, [{"text": "order 4"}])
        with visit(f"{CONSOLE}#/topics/orders") as page:
            expect(values(page)).to_have_count(3)
            page.route("**/logs/orders~1/records*", lambda route: route.abort())
            name, lines = download(page)
            assert (name, lines.count("\n"), lines.count('"text":"order ')) == ("orders-incomplete.jsonl", 2, 2), lines
            for said in "incomplete", "Offset 1 of orders is missing", "partition 1 of orders are left out":
                expect(page.get_by_role("alert")).to_contain_text(said)
            look(page, "incomplete")
