"""What people do with the console."""

import contextlib
import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from browser import (
    CONSOLE,
    PHONE,
    TO,
    append,
    create_topic,
    look,
    opened,
    press,
    produce,
    search,
    sign_in_with_token,
    values,
    visit,
)
from nodes import NAMES, Nodes, cluster, wait_until
from playwright.sync_api import expect
from programs import HTTP, background, listens, run, server

MARKUP = '<img src=x onerror="alert(1)"><b>bold</b>'


def orders() -> None:
    """A log with JSON, text and bytes."""
    run(f"proglog logs create orders --retain-age 30d {TO}")
    run(f"seq -f 'order %.0f' 0 199 | proglog --log orders append {TO}")
    paid = '{"order":9007199254740993,"status":"paid","total":1.50,"items":[]}'
    shop = [{"name": "source", "text": "shop"}]
    append("orders", {"key": "order-7", "headers": shop, "text": paid}, {"value": "iVBORw0KGgoAAAANSUhEUgAA/w=="})


def check_search_and_shared_links() -> None:
    with server(), visit(f"http://{HTTP}/") as page:
        page.get_by_role("link", name="The console").click()
        expect(page.get_by_role("link", name="@default")).to_be_visible()
        expect(page.get_by_text("free")).to_be_visible()
        look(page, "empty")
        orders()
        page.get_by_role("link", name="orders").click()
        expect(values(page)).to_have_count(50)
        expect(opened(page, 1)).to_contain_text('"order": 9007199254740993,\n  "status": "paid",\n  "total": 1.50')
        expect(opened(page, 0)).to_contain_text("000000  89 50 4e 47")
        page.get_by_label("Regex").check()
        page.get_by_role("heading").click()
        page.keyboard.press("/")
        page.keyboard.type("order 1+7$\n")
        expect(values(page)).to_have_text(["order 117", "order 17"])
        page.reload()
        expect(values(page)).to_have_text(["order 117", "order 17"])
        page.get_by_label("Invert").check()
        search(page, value="^order 1..$")
        expect(values(page).nth(2)).to_have_text("order 99")
        page.get_by_role("link", name="Older").click()
        expect(values(page).first).to_have_text("order 51")
        expect(page.get_by_label("Invert")).to_be_checked()
        page.get_by_label("Invert").uncheck()
        search(page, key="order-7", header="source=shop")
        expect(values(page)).to_have_text([re.compile("paid")])
        search(page, value="order")
        page.get_by_role("link", name="Older").click()
        expect(values(page).first).to_have_text("order 150")
        search(page, offset="1h")
        expect(values(page).first).to_have_text("order 0")
        search(page, offset="197")
        expect(values(page).first).to_have_text("order 197")
        look(page, "records")
        page.get_by_label("Regex").check()
        search(page, value="(")
        expect(page.get_by_role("alert")).to_contain_text("unclosed group")


def check_live_tail_across_a_restart() -> None:
    run("echo one | proglog -d data append")
    with server() as process, visit(f"{CONSOLE}#/logs/@default?live=true") as page:
        expect(values(page)).to_have_text(["one"])
        append("@default", {"text": "two"})
        expect(values(page)).to_have_text(["two", "one"])
        process.kill()
        expect(page.get_by_text("Reconnecting")).to_be_visible()
        run("echo three | proglog -d data append")
        with server():
            append("@default", {"text": "four"})
            expect(values(page)).to_have_text(["four", "three", "two", "one"])
        run("rm -r data; seq 9 | proglog -d data append")
        with server():
            expect(page.get_by_text("Stopped")).to_be_visible()
            expect(values(page)).to_have_count(4)


def check_markup_stays_text() -> None:
    with server():
        append("@default", {"text": MARKUP, "key": MARKUP, "headers": [{"name": MARKUP, "text": MARKUP}]})
        append("@default", {"text": json.dumps({MARKUP: "\u202e"}, ensure_ascii=False)})
        run(f"proglog cursors set '{MARKUP}' 1 --note '{MARKUP}' {TO}")
        with visit(f"{CONSOLE}#/logs/@default?offset=start") as page:
            expect(values(page)).to_have_text([MARKUP, re.compile(r"bold</b>\": \"\\u202e")])
            expect(opened(page, 0).locator(".chip")).to_have_text([MARKUP, MARKUP.replace("=", r"\=") + f"={MARKUP}"])
            expect(opened(page, 1).locator("pre")).to_contain_text(r'bold</b>": "\u202e')
            expect(page.locator("main img, main b")).to_have_count(0)
            page.get_by_role("link", name="Cursors").click()
            expect(page.get_by_role("cell")).to_have_text([MARKUP, "1", "1", re.compile(r" [+-]\d\d:\d\d"), MARKUP])
            expect(page.locator("main img, main b")).to_have_count(0)
            look(page, "cursors")
            page.goto(f"{CONSOLE}#/logs/<img src=x>")
            expect(page.get_by_role("heading")).to_have_text("Topics / <img src=x> / partition 0")
            assert "TrustedHTML" in page.evaluate("try { document.body.innerHTML = '<b>' } catch (e) { e.message }")


@contextlib.contextmanager
def nginx() -> Iterator[str]:
    """Yields the server's URL behind a proxy that is set up as the manual says."""
    proxy = Nodes(Path()).address("b", "http")
    location = f"location /tools/log/ {{ proxy_pass http://{HTTP}/; proxy_set_header Host $http_host; }}"
    Path("nginx.conf").write_text(
        f"daemon off; pid pid; events {{}} http {{ access_log off; server {{ listen {proxy}; {location} }} }}"
    )
    with background(f"/usr/sbin/nginx -p {Path.cwd()} -e errors -c nginx.conf"):
        wait_until("nginx listens", lambda: listens(proxy))
        yield f"http://{proxy}/tools/log"


def check_changes_behind_a_prefix() -> None:
    with server(), nginx() as prefix:
        with visit(f"{prefix}/console/") as page:
            expect(page.locator(".tile").first).to_be_visible()
            press(page, "Create topic")
            page.get_by_label("Name").fill("jobs")
            page.get_by_label("Partitions").fill("2")
            page.get_by_label("Keep records for").fill("soon")
            press(page, "Create")
            expect(page.get_by_role("alert")).to_contain_text("soon")
            look(page, "dialog")
            page.get_by_label("Keep records for").fill("7d")
            press(page, "Create")
            expect(page.get_by_text("No records yet.")).to_be_visible()
            press(page, "Append")
            expect(page.get_by_label("Key (optional)")).to_be_visible()
            page.get_by_label("Value", exact=True).fill("héllo")
            page.get_by_label("Headers").fill("a=b=c\n")
            page.get_by_role("dialog").locator("[name=partition]").select_option("1")
            press(page, "Append")
            expect(values(page)).to_have_text(["héllo"])
            assert run(f"proglog --log jobs~1 read --header a=b=c {TO}") == "héllo\n"
            run(f"proglog logs set jobs~1 --retain-age 9d --yes {TO}")
            page.get_by_role("link", name="Settings").click()
            expect(page.get_by_role("table")).to_be_visible()
            expect(page.get_by_role("alert")).to_contain_text("differ")
            press(page, "Configure")
            page.get_by_label("Size limit").fill("1GiB")
            page.get_by_label("Partitions").fill("3")
            press(page, "Save")
            expect(page.get_by_role("table")).to_contain_text(re.compile("7d.*1 GiB"))
            expect(page.get_by_text("3 partitions · 1 record")).to_be_visible()
            expect(page.get_by_role("alert")).to_have_count(0)
            press(page, "Delete topic")
            press(page, "Delete")
            assert "jobs" in run(f"proglog logs list {TO}")
            page.get_by_label("Type its name").fill("jobs")
            press(page, "Delete")
            expect(page.get_by_role("cell").get_by_role("link")).to_have_text(["@default"])


def check_a_link_behind_a_prefix_outlasts_a_token() -> None:
    run("umask 077; openssl rand -hex 32 >key; proglog -d data topics create orders")
    run("seq 3 | proglog -d data --log orders append")
    with server("--token-key key"), nginx() as prefix, visit(f"{prefix}/console#/topics/orders") as page:
        urls: list[str] = []
        page.on("request", lambda request: urls.append(request.url))
        sign_in_with_token(page, "ann")
        search(page, offset="yesterday 22:00")
        expect(values(page)).to_have_text(["1", "2", "3"])
        opened(page, 1)
        with page.expect_download() as saved:
            press(page, "Download as JSON lines")
        assert Path(saved.value.path()).read_text().count("\n") == 3
        link = page.url
        assert link.startswith(f"{prefix}/console#/topics/orders?"), link

        press(page, "Append")
        run("umask 077; openssl rand -hex 32 >new; mv new key")
        expect(page.get_by_role("alert")).to_contain_text("invalid, or has expired")
        expect(page.get_by_role("dialog")).to_have_count(0)
        sign_in_with_token(page, "ann")
        expect(page.locator(".details pre")).to_have_text("2")
        assert page.url == link
        assert all(url.startswith(f"{prefix}/") for url in urls), urls


def check_login_by_token() -> None:
    Path("policy.csv").write_text("p, ann, orders, consume\np, ann, inbox, produce\n")
    run("openssl genpkey -algorithm ed25519 -out token.key; openssl pkey -in token.key -pubout -out token.pub")
    run("for log in orders inbox secrets; do proglog -d data logs create $log; done")
    run("echo one | proglog -d data --log orders append")
    with server("--token-key token.pub --acl-policy-file policy.csv"), visit(f"http://{HTTP}/") as page:
        page.get_by_role("link", name="The console").click()
        page.get_by_label("Token").fill("wrong")
        press(page, "Sign in")
        expect(page.get_by_role("alert")).to_contain_text("invalid")
        look(page, "login")
        page.get_by_label("Token").fill(run("proglog token issue --sub ann --ttl 10m --key token.key"))
        page.keyboard.press("Enter")
        expect(page.get_by_role("cell").get_by_role("link")).to_have_text(["inbox", "orders"])
        expect(page.locator(".tile")).to_have_count(0)
        page.goto(f"{CONSOLE}#/topics/orders?live=true")
        expect(values(page)).to_have_text(["one"])
        expect(page.get_by_role("button", name="Append")).to_have_count(0)
        page.goto(f"{CONSOLE}#/topics/secrets")
        expect(page.get_by_role("alert")).to_contain_text("denied")
        look(page, "forbidden")
        for offset, view in enumerate(["topics", "logs"]):
            page.goto(f"{CONSOLE}#/{view}/inbox")
            expect(page.get_by_role("heading")).to_contain_text(["inbox", "partition 0"][offset])
            press(page, "Append")
            page.get_by_label("Value", exact=True).fill("hi")
            press(page, "Append")
            expect(page.get_by_text(f"Appended to partition 0 of inbox at offset {offset}.")).to_be_visible()
        press(page, "Sign out")
        expect(page.get_by_label("Token")).to_be_visible()


def check_login_by_certificate() -> None:
    run(f"proglog certs init; proglog certs server --name {HTTP.split(':')[0]}; proglog certs client --cn ann")
    run("echo one | proglog -d data append; echo 'p, ann, *, consume' >policy.csv")
    tls = "--tls-cert certs/server.pem --tls-key certs/server-key.pem --tls-client-ca certs/ca.pem"
    files = {"certPath": str(Path("certs/ann.pem").resolve()), "keyPath": str(Path("certs/ann-key.pem").resolve())}
    options = {"client_certificates": [{"origin": f"https://{HTTP}", **files}], "ignore_https_errors": True}
    url = f"https://{HTTP}/console#/logs/@default"
    with server(f"{tls} --acl-policy-file policy.csv"), visit(url, **options) as page:
        expect(values(page)).to_have_text(["one"])


def check_damage_is_shown() -> None:
    run("proglog -d data logs create orders; seq -f 'order %.0f' 5 | proglog -d data --log orders append")
    (store,) = Path("data/logs").rglob("*.store")
    store.write_bytes(store.read_bytes().replace(b"order 3", b"order X"))
    with server(), visit(f"{CONSOLE}#/topics/orders") as page:
        expect(values(page)).to_have_text(["order 5", "order 4", "order 2", "order 1"])
        expect(page.get_by_text("Offset 2 of orders is missing")).to_be_visible()
        look(page, "damaged")


def check_the_table_of_nodes_follows_a_failover() -> None:
    flag = "--election-timeout=2s"
    with cluster("proglog", flag) as nodes:
        old = nodes.leader()
        viewed = next(name for name in nodes.processes if name != old)
        with visit(f"http://{nodes.address(viewed, 'http')}/console") as page:
            rows = page.locator(".card", has=page.get_by_role("heading", name="Nodes")).locator("tbody tr")
            leaders = rows.filter(has=page.get_by_role("cell", name="leader", exact=True)).locator("td:first-child")
            expect(rows.filter(has_text="healthy")).to_have_count(3)
            expect(leaders).to_have_text([old])
            nodes.stop(old, 9)
            expect(leaders).to_have_text([re.compile(f"^[^{old}]")])
            expect(rows.filter(has_text="healthy")).to_have_count(2)
            expect(rows.nth(NAMES.index(old))).not_to_contain_text("healthy")
            look(page, "failover")
            press(page, "Create topic")
            page.get_by_label("Name").fill("orders")
            press(page, "Create")
            expect(page.get_by_text("No records yet.")).to_be_visible()

            page.get_by_role("link", name="Overview").click()
            nodes.start(old, "proglog", flag)
            expect(rows.filter(has_text="healthy")).to_have_count(3)
            expect(leaders).to_have_count(1)
            expect(page.get_by_role("alert")).to_have_count(0)

            # A page that has lost its own node shows no node as healthy.
            nodes.stop(viewed, 9)
            expect(page.get_by_role("alert").first).to_contain_text("doesn't respond")
            expect(rows).to_have_count(0)


def check_a_busy_server_also_on_a_phone() -> None:
    with server():
        orders()
        run(f"for log in audit payments sensors.eu-west; do proglog logs create $log {TO}; done")
        lines = "while seq $((1 + RANDOM % 400)); do sleep 0.05; done"
        with background(f"proglog -q --log sensors.eu-west append {TO} >appended < <({lines})"):
            for name, options in ("busy", {}), ("phone", PHONE):
                with visit(CONSOLE, **options) as page:
                    expect(page.locator(".figure").first).to_have_text(re.compile(r"[1-9].*/s"))
                    expect(page.locator("polyline").first).to_have_attribute("points", re.compile(" "))
                    look(page, name)
                    page.goto(f"{CONSOLE}#/logs/orders?offset=198")
                    expect(values(page)).to_have_count(4)
                    look(page, f"{name}-records")
                    page.goto(f"{CONSOLE}#/logs/sensors.eu-west?live=true")
                    expect(page.get_by_text("to keep up").last).to_be_attached()
                    look(page, f"{name}-tail")


def check_the_charts_fetch_only_their_metrics() -> None:
    with server():
        orders()
        with visit(CONSOLE) as page:
            text = page.wait_for_event("response", lambda response: "/metrics" in response.url).text()
        assert "\nproglog_server_append_records_total 202\n" in text, text
        assert text.count("# TYPE") == 4 and "orders" not in text, text


def check_it_can_be_turned_off() -> None:
    with server("--no-console"), visit(f"http://{HTTP}/") as page:
        expect(page.get_by_role("heading")).to_have_text("proglog")
        expect(page.get_by_text("console")).to_have_count(0)
        assert page.request.get(CONSOLE).status == 404


def check_many_logs() -> None:
    with server("--max-logs 10000"), ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda number: create_topic(f"tenant-{number:04}", 9), range(1000)))
        create_topic("wide", 1000)
        for partition in range(1000):
            produce("wide", partition, [{"text": f"in {partition}"}])
        with visit(CONSOLE) as page:
            page.get_by_role("link", name="Next page").click()
            expect(page.get_by_role("link", name="tenant-0050")).to_be_visible()
            look(page, "many-topics")
            page.get_by_label("Find a topic").fill("wid")
            page.keyboard.press("Enter")
            expect(page.get_by_role("cell").get_by_role("link")).to_have_text(["wide"])
            page.get_by_role("link", name="wide").click()
            expect(values(page)).to_have_text([f"in {partition}" for partition in range(999, 949, -1)], timeout=120_000)
            look(page, "many-partitions")
