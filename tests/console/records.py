"""Records that are large or unusual, and what people type to find them."""

from browser import CONSOLE, append, offsets, visit
from playwright.sync_api import expect
from programs import server


def check_paging_passes_over_no_large_record() -> None:
    with server():
        append("@default", *[{"text": "x" * 200_000}] * 75)
        with visit(f"{CONSOLE}#/logs/@default") as page:
            expect(offsets(page)).to_have_text([str(offset) for offset in range(25, 75)])
            page.get_by_role("link", name="Older").click()
            expect(offsets(page)).to_have_text([str(offset) for offset in range(50)])
