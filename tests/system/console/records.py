"""Records that are large or unusual, and what people type to find them."""

import json

from browser import CONSOLE, PHONE, TO, append, binary, look, offsets, opened, press, search, values, visit
from playwright.sync_api import Page, expect
from programs import run, server

WIDE = {"width": 2200, "height": 760}


def search_anew(page: Page, **fields: str) -> None:
    """Removes the previous result, which could pass for that of this search."""
    page.locator(".records").evaluate("list => list.remove()")
    search(page, **fields)


def check_a_record_takes_one_line_until_it_is_opened() -> None:
    value = json.dumps({"order": 7, "items": [{"name": "tea", "note": "x" * 300}]}, indent=2)
    headers = [
        {"name": "source", "text": "shop"},
        {"name": "trace", **binary(b"\0\xff")},
        {"name": "to", "value": None},
    ]
    long = {"key": "k" * 300, "headers": headers, "text": value, "created_ms": 1_750_000_000_000}
    with server():
        append("@default", {"text": "short"}, {"key": "gone", "value": None}, binary(bytes(range(256))), long)
        for name, options in ("opened", {}), ("opened-dark", {"color_scheme": "dark"}), ("opened-phone", PHONE):
            with visit(f"{CONSOLE}#/logs/@default", **options) as page:
                expect(values(page).nth(2)).to_have_text("null (delete marker)")
                heights = {round(record.bounding_box()["height"]) for record in page.locator(".record").all()}
                assert len(heights) == 1 and heights.pop() < 40, heights
                values(page).first.click()
                expect(page.locator("pre")).to_have_text(value)
                expect(page.locator(".details .chip")).to_have_text(["k" * 300, "source=shop", "trace=hex:00ff", "to="])
                opened(page, 1)
                look(page, name)
                page.locator(".opener").first.press("Enter")
                expect(page.locator(".details")).to_have_count(1)


def check_a_key_or_header_is_found_as_it_is_shown() -> None:
    shown = {
        (42).to_bytes(4): "hex:0000002a",
        b"\xff+ &": "hex:ff2b2026",
        b"0000002a": "0000002a",
        b"00 00 00 2a": "00 00 00 2a",
        b"0x0000002a": "0x0000002a",
        b"hex:0000002a": '"hex:0000002a"',
        b'"hex:0000002a"': r'"\"hex:0000002a\""',
        b"a": "a",
        b'"a"': '"a"',
        b" a": '" a"',
        "a\n\u00a0é".encode(): r'"a\n\u00a0é"',
        b"": '""',
    }
    with server():
        records = [{"key": binary(key), "headers": [{"name": "n:\t", **binary(key)}], "text": ""} for key in shown]
        append("@default", *records)
        with visit(f"{CONSOLE}#/logs/@default?offset=start") as page:
            expect(offsets(page)).to_have_count(len(shown))
            assert page.locator(".key").all_inner_texts() == list(shown.values())
            for offset, key in enumerate(shown.values()):
                search_anew(page, key=key)
                expect(offsets(page)).to_have_text([str(offset)])
                search_anew(page, header=opened(page, 0).locator(".chip").last.inner_text())
                expect(offsets(page)).to_have_text([str(offset)])
            search(page, key="ff2b2026")
            expect(page.get_by_text("write it as hex:ff2b2026")).to_be_visible()
            search(page, header=r"a\=b=c")
            expect(page.get_by_role("alert")).to_contain_text("can't search")


def check_paging_passes_over_no_large_record() -> None:
    with server():
        append("@default", *[{"text": "x" * 200_000}] * 75)
        with visit(f"{CONSOLE}#/logs/@default") as page:
            expect(offsets(page)).to_have_text([str(offset) for offset in range(74, 24, -1)])
            page.get_by_role("link", name="Older").click()
            expect(offsets(page)).to_have_text([str(offset) for offset in range(24, -1, -1)])


def check_show_all_keeps_the_tab_responsive() -> None:
    numbers = [{"number": number, "name": "é😀"} for number in range(100_000)]
    text = json.dumps(numbers, ensure_ascii=False, separators=(",", ":"))
    line = "a" + "😀 é" * 500_000
    with server():
        append("@default", {"text": text}, {"text": line}, binary(b"\xff" * (1 << 20)))
        with visit(f"{CONSOLE}#/logs/@default?offset=start") as page:
            expect(values(page)).to_have_count(3)
            # The processor's time, which doesn't depend on the machine's load.
            profiler = page.context.new_cdp_session(page)
            profiler.send("Performance.enable", {"timeDomain": "threadTicks"})
            for index, end in enumerate(["}\n]", "😀 é", "0ffff0  ff"]):
                opened(page, index).locator("button", has_text="Show all").click()
                expect(page.locator("pre").nth(index).locator("span:last-child")).to_contain_text(end)
            assert page.locator("pre").nth(0).text_content() == json.dumps(numbers, ensure_ascii=False, indent=2)
            assert page.locator("pre").nth(1).text_content() == line
            took = {each["name"]: each["value"] for each in profiler.send("Performance.getMetrics")["metrics"]}
            assert took["LayoutDuration"] < 2, took


def check_copied_text_is_found() -> None:
    texts = ['{"status":"paid","items":[{"a":"x + (y)?"},[]],"note":"a, b: $1.50"}', '{ "spaced" : 1 ,\n"b":2 }']
    texts += ["one\ntwo\x1b\\u001b\\n^|", '{"status":"open"}']
    with server():
        blobs = [b"\x89PNG" + bytes(range(65, 100)), (42).to_bytes(8), b"\xfe"]
        append("@default", *({"text": text} for text in texts), *map(binary, blobs))
        with visit(f"{CONSOLE}#/logs/@default?offset=start") as page:
            expect(values(page)).to_have_count(7)
            expect(values(page).nth(5)).to_have_text("hex:00 00 00 00 00 00 00 2a")
            copies = list(enumerate(values(page).all_inner_texts()))
            copies += [(offset, opened(page, offset).locator("pre").inner_text()) for offset in range(7)]
            for offset, copied in [*copies, (0, '  "status": "paid",\n'), (4, "89 50 4e")]:
                # A browser pastes a line break as a space.
                search_anew(page, value=copied.replace("\n", " "))
                expect(offsets(page)).to_have_text([str(offset)])
            search(page, value="a, " * 300)
            expect(page.get_by_role("alert")).to_contain_text("search for a part")


def check_headers_take_either_separator() -> None:
    typed = {"a:b": ("a", "b"), "url: http://x?y=z": ("url", "http://x?y=z"), "t=1:2": ("t", "1:2")}
    typed[r"ns\:a=b"] = ("ns:a", "b")
    with server(), visit(f"{CONSOLE}#/logs/@default") as page:
        press(page, "Append")
        page.get_by_label("Headers").fill("lonely")
        press(page, "Append")
        expect(page.get_by_role("alert")).to_contain_text("`lonely` is not a header")
        page.get_by_label("Headers").fill("\n".join(typed))
        press(page, "Append")
        expect(offsets(page)).to_have_text(["0"])
        stored = json.loads(run(f"proglog read --format json {TO}"))["headers"]
        assert [(header["name"], header["text"]) for header in stored] == list(typed.values()), stored
        for header in typed:
            search(page, header="a:c")
            expect(page.get_by_text("No record matches")).to_be_visible()
            search(page, header=header)
            expect(offsets(page)).to_have_text(["0"])


def check_times_are_in_the_browsers_zone() -> None:
    times = ["2025-01-14T22:30:00Z", "2025-01-14T23:30:00Z", "2025-07-15T10:00:00Z"]
    shown = ["2025-01-14 23:30:00.000 +01:00", "2025-01-15 00:30:00.000 +01:00", "2025-07-15 12:00:00.000 +02:00"]
    with server():
        append("@default", *({"text": "x", "timestamp": time} for time in times))
        append("@default", {"text": "now"})
        with visit(f"{CONSOLE}#/logs/@default?offset=0:3", timezone_id="Europe/Berlin") as page:
            expect(page.locator("time")).to_have_text(shown)
            for typed, first in ("2025-01-15", 1), ("2025-07-15 11:30", 2), (shown[1], 1), ("yesterday", 3):
                search(page, offset=typed)
                expect(offsets(page).first).to_have_text(str(first))
            search(page, offset="2025-01-14T23:00:2025-01-15")
            expect(offsets(page)).to_have_text(["0"])
            assert page.url.count("%2B01%3A00") == 2, page.url


def check_large_offsets_are_exact() -> None:
    first = 2**60 + 1
    run(f"seq 100 | proglog -d data append --first-offset {first}; proglog -d data cursors set reader {first + 2}")
    with server(), visit(f"{CONSOLE}#/logs/@default?offset=start") as page:
        expect(page.get_by_text(f"100 records · offsets {first} to {first + 99}")).to_be_visible()
        page.get_by_role("link", name="Newer").click()
        expect(offsets(page)).to_have_text([str(first + index) for index in range(50, 100)])
        press(page, "Live tail")
        expect(page.get_by_text("Live,")).to_be_visible()
        append("@default", {"text": "new"})
        expect(page.get_by_role("link", name=str(first + 100))).to_have_count(1)
        press(page, "Append")
        press(page, "Append")
        expect(page.get_by_text(f"Appended to @default at offset {first + 101}.")).to_be_visible()
        page.get_by_role("link", name="Cursors").click()
        page.get_by_role("link", name=str(first + 2)).click()
        expect(values(page).first).to_have_text("3")


def check_a_search_finds_escaped_characters_and_can_ignore_case() -> None:
    with server():
        append("@default", *({"text": json.dumps({"name": name})} for name in ["MÜLLER"] * 60 + ["Meier", "Müller"]))
        with visit(f"{CONSOLE}#/logs/@default") as page:
            expect(offsets(page)).to_have_count(50)
            search_anew(page, value="Müller")
            expect(offsets(page)).to_have_text(["61"])
            page.get_by_label("Ignore case").check()
            search_anew(page, value="müller")
            expect(offsets(page)).to_have_count(50)
            page.get_by_role("link", name="Older").click()
            expect(offsets(page)).to_have_count(11)
            expect(page.get_by_label("Ignore case")).to_be_checked()


def check_the_value_comes_first_and_long_headers_are_folded() -> None:
    trace = "java.lang.IllegalStateException: no stock" + "\n\tat shop.Orders.place(Orders.java:42)" * 25
    headers = [{"name": "trace", "text": trace}, {"name": "offset", **binary((-2).to_bytes(8, signed=True))}]
    headers += [{"name": "topic", "text": "orders-7"}]
    with server():
        append("@default", {"key": binary((2**60 + 1).to_bytes(8)), "headers": headers, "text": "tea"})
        for name, options in ("headers", {}), ("headers-phone", PHONE):
            with visit(f"{CONSOLE}#/logs/@default", **options) as page:
                expect(page.locator(".key")).to_have_text(f"hex:1000000000000001 = {2**60 + 1}")
                details = opened(page, 0)
                expect(details.locator("dt")).to_have_text(["Time", "Value", "Key", "Headers"])
                expect(details.locator(".long")).to_have_text([f" = {2**60 + 1}", " = -2"])
                assert details.locator("details").bounding_box()["height"] < 40
                look(page, name)
                details.locator("summary").click()
                assert details.locator("details pre").inner_text() == trace
                look(page, f"{name}-unfolded")


def check_a_row_shows_the_marked_match_in_any_window() -> None:
    schema = {"fields": [{"type": "string", "field": f"column_{number}"} for number in range(200)]}
    payloads = [{"note": "ä" * 300, "email": f"{name}@example.com", "more": "y" * 900} for name in ("ann", "bob")]
    texts = [json.dumps({"schema": schema, "payload": payload}) for payload in payloads]
    is_in_sight = """mark => {
        const [own, cell] = [mark, mark.closest(".value")].map((node) => node.getBoundingClientRect());
        return own.left >= cell.left && own.right <= cell.right;
    }"""
    with server():
        append("@default", *({"key": "k", "text": text} for text in texts))
        append("@default", {"text": "😀 <b>Müller</b>"}, binary(b"\xff" * 500 + b"PNG\0"))
        for name, options in ("match", {}), ("match-wide", {"viewport": WIDE}), ("match-phone", PHONE):
            with visit(f"{CONSOLE}#/logs/@default?offset=start", **options) as page:
                expect(values(page).first).to_contain_text('{…"payload": {"note"')
                width = page.viewport_size["width"]
                assert values(page).first.bounding_box()["width"] > width - 600
                look(page, f"{name}-before")
                for typed, marked in (
                    ("<b>Mü", ["<b>Mü"]),
                    ("PNG", ["50 4e 47"]),
                    ('ää", "e', [r'\u00e4\u00e4", "e'] * 2),
                    ("@example.com", ["@example.com"] * 2),
                ):
                    search_anew(page, value=typed)
                    expect(page.locator("mark")).to_have_text(marked)
                    assert page.locator("mark").first.evaluate(is_in_sight), (name, typed)
                    expect(page.locator(".record b")).to_have_count(0)
                look(page, name)
                page.get_by_label("Regex").check()
                search_anew(page, value=r"(?P<user>[[:alpha:]]+)@")
                expect(page.locator("mark")).to_have_text(["bob@", "ann@"])


def check_a_long_is_found_by_the_number_that_is_shown() -> None:
    keys = [(4711).to_bytes(8), b"4711", (-2).to_bytes(8, signed=True)]
    with server():
        append("@default", *({"key": binary(it), "headers": [{"name": "n", **binary(it)}], "text": ""} for it in keys))
        with visit(f"{CONSOLE}#/logs/@default?offset=start") as page:
            shown = page.locator(".key").first.inner_text()
            for typed, found in ("4711", ["0", "1"]), ("-2", ["2"]), (shown, ["0"]):
                for fields in {"key": typed}, {"header": f"n={typed}"}:
                    search_anew(page, offset="start", **fields)
                    expect(offsets(page)).to_have_text(found)


def check_an_option_without_effect_is_named() -> None:
    with server():
        append("@default", {"key": "a", "text": "tea"})
        with visit(f"{CONSOLE}#/logs/@default") as page:
            for option in "Ignore case", "Regex", "Invert":
                page.get_by_label(option).check()
                search(page, key="a")
                expect(page.get_by_role("note")).to_contain_text(f"“{option}” applies only to “Value contains”, which")
                expect(page.get_by_label(option)).to_be_checked()
                search(page, key="a", value="t")
                expect(page.get_by_role("note")).to_contain_text("“Value contains”. A key or a header has to match")
                look(page, "unused-option")
                search(page, value="t")
                expect(page.get_by_role("note")).to_have_count(0)
                page.get_by_label(option).uncheck()
            page.goto(f"{CONSOLE}#/logs/@default?live=true&offset=1h")
            expect(page.get_by_role("note")).to_contain_text("The starting point has no effect")


def check_a_json_key_is_shown_and_found_by_its_payload() -> None:
    schema = {"type": "struct", "fields": [{"type": "int64", "optional": False, "field": "id"}], "name": "shop.Key"}
    keys = [json.dumps({"schema": schema, "payload": {"id": it}}, separators=(",", ":")) for it in (1001, 2**63 - 1)]
    with server():
        append("@default", *({"key": key, "text": "row"} for key in [*keys, "Order-1001-<b>", "x" * 5000 + "end"]))
        for name, options in ("keys", {}), ("keys-phone", PHONE):
            with visit(f"{CONSOLE}#/logs/@default?offset=start", **options) as page:
                shown = ['{"id":1001}', f'{{"id":{2**63 - 1}}}', "Order-1001-<b>"]
                expect(offsets(page)).to_have_count(4)
                assert page.locator(".key").all_inner_texts()[:3] == shown
                whole = opened(page, 1).locator("pre").last.inner_text()
                assert f'\n    "id": {2**63 - 1}\n' in whole, whole
                look(page, name)
                opened(page, 3).get_by_role("button", name="Show all").click()
                expect(page.locator("pre.whole")).to_contain_text("xend")

                for typed, found in (shown[0], "0"), (whole, "1"), ("1001", "0"), ('"id": 1001', "0"), (keys[1], "1"):
                    search_anew(page, key=typed.replace("\n", " "))
                    expect(offsets(page)).to_have_text([found])
                search_anew(page, key="100")
                expect(page.get_by_text("finds a part of a key")).to_be_visible()
                page.get_by_label("Contains", exact=True).check()
                search_anew(page, key="100")
                expect(offsets(page)).to_have_text(["2", "0"])
                page.get_by_label("Ignore case").check()
                search_anew(page, key="order-")
                expect(offsets(page)).to_have_text(["2"])
                expect(page.locator(".record b")).to_have_count(0)
