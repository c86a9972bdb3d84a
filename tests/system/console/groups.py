"""Consumer groups: their members and lag, and resetting and deleting them."""

import contextlib
import json
import time
from pathlib import Path
from urllib.parse import quote

from browser import CONSOLE, PHONE, call, create_topic, look, opened, press, produce, sign_in_with_token, values, visit
from confluent_kafka import Consumer, TopicPartition
from nodes import cluster, wait_until
from playwright.sync_api import Locator, Page, expect
from programs import KAFKA, run, server

N_PARTITIONS = 12
N_RECORDS = 300


def shop() -> None:
    """Twelve partitions of orders, the newest of which is from now."""
    create_topic("orders", N_PARTITIONS)
    now_ms = int(time.time() * 1000)
    for partition in range(N_PARTITIONS):
        records = []
        for number in range(partition, N_PARTITIONS * N_RECORDS, N_PARTITIONS):
            value = {"order": number, "status": ["open", "paid"][number % 2]}
            at = now_ms - (N_PARTITIONS * N_RECORDS - number) * 731
            headers = [{"name": "source", "text": "shop"}]
            records.append({"key": f"order-{number}", "headers": headers, "text": json.dumps(value), "timestamp": at})
        produce("orders", partition, records)


def billing() -> None:
    """A group that lags by ten times the partition's number. Its member is static, so it stays after a close."""
    settings = {"bootstrap.servers": KAFKA, "group.id": "billing", "enable.auto.commit": False}
    static = {"group.instance.id": "billing-1", "session.timeout.ms": 300_000}
    with contextlib.closing(Consumer(settings | static)) as consumer:
        consumer.subscribe(["orders"])
        wait_until("it has joined", lambda: (consumer.poll(0.05), consumer.assignment())[1])
        offsets = [TopicPartition("orders", number, N_RECORDS - 10 * number) for number in range(N_PARTITIONS)]
        consumer.commit(offsets=offsets, asynchronous=False)


def cells(page: Page, row: str) -> Locator:
    return page.get_by_role("row", name=row).get_by_role("cell")


def check_a_group_shows_its_lag_and_is_reset_and_deleted() -> None:
    with server(f"--kafka-addr {KAFKA}"), visit(f"{CONSOLE}#/groups") as page:
        expect(page.get_by_text("There is no group")).to_be_visible()
        shop()
        billing()
        page.get_by_role("link", name="Overview").click()
        expect(cells(page, "billing")).to_have_text(["billing", "orders", "stable", "1", "660"])
        expect(page.locator(".tile").first).to_be_visible()
        look(page, "group-lags")
        page.get_by_role("link", name="orders").last.click()
        expect(values(page).first).to_contain_text('"order": 3599')
        expect(opened(page, 2)).to_contain_text("source=shop")
        look(page, "topic")
        page.get_by_role("main").get_by_role("link", name="Groups").click()
        page.get_by_role("link", name="billing").click()
        expect(cells(page, "orders: 0–11").first).to_have_text("billing-1")
        expect(page.get_by_role("row").last.get_by_role("cell")).to_contain_text(["11", "190", "300", "110"])
        look(page, "group")
        press(page, "Reset offsets")
        expect(page.get_by_text("will have a lag of 3,600.")).to_be_visible()
        look(page, "reset")
        press(page, "Reset")
        expect(page.get_by_role("alert")).to_have_count(2)
        assert call("GET", "groups/billing")["lag"] == 660
        page.get_by_label("Force").check()
        press(page, "Reset")
        expect(page.get_by_text("0 members · lag 3,600")).to_be_visible()
        press(page, "Reset offsets")
        page.get_by_label("Continue at").select_option("time")
        third_newest = call("GET", "logs/orders~9/records/299")["timestamp"]
        page.get_by_label("Time", exact=True).fill(third_newest)
        expect(page.get_by_text("will have a lag of 3.")).to_be_visible()
        press(page, "Reset")
        expect(page.get_by_text("Empty · 0 members · lag 3", exact=True)).to_be_visible()
        press(page, "Delete group")
        page.get_by_label("Type its name").fill("billing")
        press(page, "Delete")
        expect(page.get_by_text("There is no group")).to_be_visible()


def check_a_mixed_group_shows_the_protocol_of_each_member() -> None:
    with server(f"--kafka-addr {KAFKA}"), contextlib.ExitStack() as stack:
        shop()
        members: list[Consumer] = []

        def have_equal_shares() -> bool:
            for member in members:
                member.poll(0.05)
            return all(len(member.assignment()) == N_PARTITIONS // len(members) for member in members)

        for name, protocol in ("billing-1", "classic"), ("billing-2", "consumer"):
            settings = {"bootstrap.servers": KAFKA, "group.id": "billing", "enable.auto.commit": False}
            own = {"group.instance.id": name, "group.protocol": protocol}
            members.append(stack.enter_context(contextlib.closing(Consumer(settings | own))))
            members[-1].subscribe(["orders"])
            wait_until(f"{name} has its share", have_equal_shares)
        for member in members:
            offsets = [TopicPartition("orders", each.partition, N_RECORDS - 10) for each in member.assignment()]
            member.commit(offsets=offsets, asynchronous=False)
        with visit(f"{CONSOLE}#/groups") as page:
            expect(cells(page, "billing")).to_have_text(["billing", "orders", "stable", "2", "120"])
            look(page, "mixed-groups")
            page.get_by_role("link", name="billing").click()
            expect(cells(page, "orders: 0–5")).to_contain_text(["billing-1", "classic"])
            expect(cells(page, "orders: 6–11")).to_contain_text(["billing-2", "consumer"])
            expect(page.get_by_role("row").last).to_contain_text("billing-2")
            look(page, "mixed-group")


def check_groups_that_retention_has_passed_come_first() -> None:
    odd = "z/<b>é</b> 100%+?"
    with server():
        shop()
        create_topic("audit", 1)
        call("POST", f"groups/{quote(odd, safe='')}/reset", {"topic": "audit", "to": "start"})
        produce("audit", 0, [{"text": "login"}] * 7)
        call("POST", "logs/audit/truncate", {"before": 7})
        for number in range(52):
            reset = {"topic": "audit", "to": "end"} if number else {"topic": "orders", "to": "start"}
            call("POST", f"groups/team-{number:02}/reset", reset)
        with visit(CONSOLE, **PHONE) as page:
            lagging = page.locator(".card", has_text="Groups that lag").locator("td:first-child a")
            expect(lagging).to_have_text([odd, "team-00"])
            expect(page.locator(".tile").first).to_be_visible()
            look(page, "phone-overview")
            lagging.last.click()
            expect(page.get_by_text("0 members · lag 3,600")).to_be_visible()
            look(page, "phone-group")
            page.get_by_role("link", name="orders").click()
            expect(values(page)).to_have_count(50)
            look(page, "phone-topic")
            page.get_by_role("banner").get_by_role("link", name="Groups").click()
            page.get_by_role("link", name="Next page").click()
            expect(page.locator("td:first-child a")).to_have_text(["team-50", "team-51", odd])
            page.get_by_label("Find a group").fill("É")
            page.keyboard.press("Enter")
            expect(page.locator("td:first-child a")).to_have_text([odd])
            page.get_by_role("link", name=odd).click()
            expect(page.get_by_text("7 unread offsets removed")).to_be_visible()
            press(page, "Delete group")
            page.get_by_label("Type its name").fill(odd)
            press(page, "Delete")
            expect(page.get_by_role("link", name="team-00")).to_be_visible()
            assert len(call("GET", "groups")["groups"]) == 52


def check_a_follower_shows_and_changes_what_the_acl_allows() -> None:
    rules = [f"root, *, {action}" for action in ("admin", "produce", "consume")]
    rules += [f"ann, {name}, consume" for name in ("orders", "group:mine", "group:audit")]
    Path("policy.csv").write_text("".join(f"p, {rule}\n" for rule in rules))
    run("umask 077; openssl rand -hex 32 >key; proglog token issue --sub root --ttl 1h --key key >root")
    with cluster("proglog", "--token-key=key", "--acl-policy-file=policy.csv", "--election-timeout=4s") as nodes:
        to = f"--server {nodes.all('grpc')} --token-file root"
        for topic in "orders", "secrets":
            run(f"proglog topics create {topic} --partitions 3 {to}; seq 4 | proglog --log {topic}~2 append {to}")
        reset = f"proglog groups reset --to start --yes {to}"
        wait_until("the nodes know each other", lambda: "done" in run(f"{reset} other --topic orders && echo done; :"))
        run(f"{reset} audit --topic secrets; {reset} mine --topic secrets; {reset} mine --topic orders")
        status = json.loads(run(f"curl -sf --oauth2-bearer $(cat root) {nodes.address('a', 'http')}/v1/servers"))
        follower = next(server["id"] for server in status["servers"] if not server["is_leader"])
        console = f"http://{nodes.address(follower, 'http')}/console"
        with visit(f"{console}#/groups") as page:
            sign_in_with_token(page, "ann")
            listed = ["audit", "", "empty", "0", "–", "mine", "orders", "empty", "0", "4"]
            expect(page.get_by_role("cell")).to_have_text(listed)
            page.get_by_role("link", name="audit").click()
            expect(page.get_by_text("0 members · no topic that you may see")).to_be_visible()
            page.goto(f"{console}#/groups/other")
            expect(page.get_by_role("alert")).to_contain_text("denied")
            page.goto(f"{console}#/topics/orders?live=true")
            expect(values(page)).to_have_text(["4", "3", "2", "1"])
            run(f"echo 5 | proglog --log orders~1 append {to}")
            expect(values(page).first).to_have_text("5")
            page.goto(f"{console}#/groups/mine")
            press(page, "Reset offsets")
            page.get_by_label("Continue at").select_option("end")
            expect(page.get_by_text("will have a lag of 0.")).to_be_visible()
            press(page, "Reset")
            expect(page.get_by_text("0 members · lag 0")).to_be_visible()
            run(f"proglog logs delete orders~1 --yes {to}")
            expect(page.get_by_role("alert")).to_contain_text("Partition 1 of orders is missing")
            # The group also has offsets in a topic that this user may not read.
            expect(page.get_by_role("main").get_by_role("button")).to_have_text(["Reset offsets"])


def check_the_preview_of_a_reset_counts_the_groups_other_topics() -> None:
    with server():
        for topic, n_records in ("orders", 100), ("payments", 4900):
            create_topic(topic, 1)
            produce(topic, 0, [{"text": "x"}] * n_records)
            call("POST", "groups/billing/reset", {"topic": topic, "to": "start"})
        with visit(f"{CONSOLE}#/groups/billing") as page:
            press(page, "Reset offsets")
            page.get_by_label("Continue at").select_option("end")
            expect(page.get_by_role("status")).to_contain_text("a lag of 4,900: 0 in orders, and 4,900 in payments.")
            look(page, "reset-two-topics")
            press(page, "Reset")
            expect(page.get_by_text("0 members · lag 4,900")).to_be_visible()
