"""The console's login with a name and a password."""

from browser import CONSOLE, look, press, visit
from playwright.sync_api import Page, expect
from programs import run, server

PASSWORD = " pä:ß 🦀"


def sign_in(page: Page, password: str, user: str = "zoë") -> None:
    page.get_by_label("User name").fill(user)
    page.get_by_label("Password").fill(password)
    page.keyboard.press("Enter")


def check_login_by_password() -> None:
    run("proglog users add zoë --users-file users", PASSWORD)
    run("proglog -d data logs create orders")
    with server("--users-file users"), visit(CONSOLE) as page:
        # A headless browser shows no dialog, so the check looks for the challenge that would cause one.
        challenges = set()
        page.on("response", lambda response: challenges.add(response.headers.get("www-authenticate")))
        sign_in(page, "wrong")
        expect(page.get_by_role("alert")).to_contain_text("invalid")
        look(page, "login-password")
        sign_in(page, PASSWORD)
        expect(page.get_by_role("link", name="orders")).to_be_visible()
        page.reload()
        expect(page.get_by_role("link", name="orders")).to_be_visible()

        press(page, "Sign out")
        expect(page.get_by_label("User name")).to_be_focused()
        assert page.evaluate("Object.values(sessionStorage).filter((value) => value.startsWith('Basic'))") == []

        sign_in(page, PASSWORD)
        expect(page.get_by_role("link", name="orders")).to_be_visible()
        run("proglog users remove zoë --users-file users")
        expect(page.get_by_role("heading", name="Sign in")).to_be_visible()
        assert challenges == {None, "Bearer"}, challenges


def check_a_stored_user_sees_what_the_rules_allow() -> None:
    run("proglog users add root --users-file users", PASSWORD)
    run("echo 'p, root, *, admin' >policy.csv; echo 'p, root, *, consume' >>policy.csv")
    run("proglog -d data topics create orders")
    kafka = "127.0.0.1:9092"
    with server(f"--users-file users --acl-policy-file policy.csv --stored-access --kafka-addr {kafka}"):
        as_root = f"PROGLOG_USER=root PROGLOG_PASSWORD='{PASSWORD}' proglog"
        run(f"{as_root} users add zoë --kafka {kafka}", PASSWORD)
        run(f"{as_root} acl add zoë --operation Read --topic orders --kafka {kafka}")
        for user, n_tabs in ("root", 1), ("zoë", 0):
            for view in "topics/orders", "logs/orders":
                with visit(f"{CONSOLE}#/{view}") as page:
                    sign_in(page, PASSWORD, user)
                    expect(page.get_by_role("link", name="Settings")).to_be_visible()
                    expect(page.get_by_role("link", name="Cursors")).to_have_count(n_tabs)
        with visit(CONSOLE) as page:
            sign_in(page, PASSWORD)
            expect(page.get_by_role("link", name="orders")).to_be_visible()
            expect(page.get_by_role("button", name="Create topic")).to_have_count(0)
            run(f"{as_root} acl add zoë --operation Create --topic team- --prefixed --kafka {kafka}")
            expect(page.get_by_role("button", name="Create topic")).to_be_visible()
