"""A page of the console in Chromium, and the steps that checks share."""

import base64
import contextlib
import functools
import json
import os
import shutil
import urllib.request
from collections.abc import Iterator

from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright
from programs import GRPC, HTTP, run

CONSOLE = f"http://{HTTP}/console"
TO = f"--server {GRPC}"
PHONE = {"viewport": {"width": 375, "height": 740}, "is_mobile": True, "color_scheme": "dark"}

expect.set_options(timeout=30_000)


def append(log: str, *records: dict[str, object]) -> None:
    run(f"proglog --log {log} append --format json {TO}", "\n".join(map(json.dumps, records)))


def binary(data: bytes) -> dict[str, str]:
    return {"value": base64.b64encode(data).decode()}


def exported(topic: str, flags: str = "") -> list[dict]:
    return [json.loads(line) for line in run(f"proglog read --topic {topic} --format json {flags} {TO}").splitlines()]


def call(method: str, path: str, body: object = None) -> dict:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{HTTP}/v1/{path}", data, {"Content-Type": "application/json"})
    request.method = method
    with urllib.request.urlopen(request, timeout=300) as response:
        return json.load(response)


def create_topic(name: str, n_partitions: int) -> None:
    call("PUT", f"topics/{name}", {"partitions": n_partitions})


def produce(topic: str, partition: int, records: list[dict[str, object]]) -> None:
    log = f"{topic}~{partition}" if partition else topic
    call("POST", f"logs/{log}/records", {"records": records})


@functools.cache
def chromium() -> Browser:
    """One browser for all checks, which ends with this process. It outlives the directory of the first check."""
    with contextlib.chdir("/"):
        return sync_playwright().start().chromium.launch(executable_path=shutil.which("chromium"))


@contextlib.contextmanager
def visit(url: str, **options: object) -> Iterator[Page]:
    """Fails after an uncaught error, a violation of the content security policy, or a request to another server."""
    faults: list[object] = []
    origin = "/".join(url.split("/")[:3])
    with chromium().new_context(**{"viewport": {"width": 1200, "height": 760}, **options}) as context:
        page = context.new_page()
        page.on("pageerror", faults.append)
        page.on("dialog", faults.append)
        page.on("console", lambda message: "Content Security" in message.text and faults.append(message.text))
        page.on("request", lambda request: request.url.startswith(origin) or faults.append(request.url))
        page.goto(url)
        try:
            yield page
        except Exception:
            print(page.locator("body").inner_text()[:1500], faults)
            raise
        assert not faults, faults


def values(page: Page) -> Locator:
    return page.locator(".record > .value")


def opened(page: Page, index: int) -> Locator:
    """Opens a record of the list, and returns its details once they are there."""
    record = page.locator(".record").nth(index)
    record.get_by_role("button", name="Record").click()
    expect(record.locator("dl")).to_be_visible()
    return record.locator(".details")


def offsets(page: Page) -> Locator:
    return page.locator(".record > a")


def press(page: Page, name: str) -> None:
    """Clicks a button, in the dialog if one is open."""
    page.get_by_role("button", name=name, exact=True).last.click()


def sign_in_with_token(page: Page, user: str) -> None:
    """The token is signed with the file `key`."""
    page.get_by_label("Token").fill(run(f"proglog token issue --sub {user} --ttl 10m --key key"))
    page.keyboard.press("Enter")


def search(page: Page, **fields: str) -> None:
    for name in "value", "key", "header", "offset":
        page.locator(f"[name={name}]").fill(fields.get(name, ""))
    page.keyboard.press("Enter")


def look(page: Page, name: str) -> None:
    """Checks that nothing sticks out, and takes a screenshot if they are wanted."""
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth"), f"{name} is too wide"
    if folder := os.environ.get("PROGLOG_SCREENSHOTS"):
        page.screenshot(path=f"{folder}/{name}.png")
