"""A bucket that can't be used gets a clear message and an alert, and nothing is lost. No output has a key."""

import contextlib
import subprocess
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from nodes import wait_until
from observing import first_local_offset, get, metric
from programs import GRPC, HTTP, run, server
from s3_proxy import Proxy
from seaweed import BUCKET, KEYS, REGION, environment
from shared_s3 import new_url, s3

TO = f"--server {GRPC}"
WRONG_KEY, WRONG_SECRET = "MADEUPUNKNOWNKEY", "made-up-secret-of-nobody"
SECRETS = [*KEYS["writer"], *KEYS["reader"], WRONG_KEY, WRONG_SECRET]
FORWARDED = {"content-md5", "content-type", "if-match", "if-none-match", "range"}


class DroppingProxy(Proxy):
    """Stands for an S3 server that ignores one header."""

    dropped_header = ""

    def forwarded_headers(self, request: BaseHTTPRequestHandler, body: bytes) -> dict[str, str]:
        names = FORWARDED - {self.dropped_header.lower()}
        headers = {name: value for name, value in request.headers.items() if name.lower() in names}
        # The client's signature covers the dropped header, so the proxy signs the request again.
        signed = AWSRequest(request.command, f"http://{self.s3.address}{request.path}", headers, body)
        S3SigV4Auth(Credentials(*KEYS["writer"]), "s3", REGION).add_auth(signed)
        return dict(signed.headers)


def without_keys(output: str) -> str:
    assert not [secret for secret in SECRETS if secret in output], f"a KEY is in this output: {output[-3000:]}"
    return output


def fails(words: str, message: str) -> None:
    done = subprocess.run(["proglog", *words.split()], capture_output=True, text=True, timeout=120)
    output = without_keys(done.stdout + done.stderr)
    assert done.returncode > 0 and message in output, f"{words}: exit {done.returncode}, without {message!r}: {output}"


class Orders:
    """The log `orders` of the directory `data`, and the records that it should have."""

    def __init__(self) -> None:
        self.lines = ""
        run("proglog -d data logs create orders")

    def append(self) -> None:
        first = self.lines.count("\n")
        lines = "".join(f"order {number}\n" for number in range(first, first + 100))
        run(f"proglog --log orders append {TO}", lines)
        self.lines += lines

    def evict(self) -> None:
        run(f"proglog bucket flush {TO}")
        wait_until("all is evicted", lambda: first_local_offset(HTTP, "orders") == self.lines.count("\n"))

    def expect_served(self) -> None:
        assert run(f"proglog --log orders read {TO}") == self.lines, "the server has LOST records"

    def expect_backed_up(self, url: str) -> None:
        """Waits for the running server to recover by itself."""
        wait_until("the backup continues", lambda: metric(HTTP, "problems") == metric(HTTP, "age_seconds") == 0)
        run(f"proglog bucket flush {TO} && rm -rf drill && proglog -d drill restore {url}")
        assert run("proglog -d drill --log orders read") == self.lines, "the bucket has LOST records"
        self.expect_served()


@contextlib.contextmanager
def evicting_server(url: str, variables: dict[str, str]) -> Iterator[None]:
    """A server that evicts whatever it may, and logs all that it can."""
    Path("served").unlink(missing_ok=True)
    with environment(variables), server(f"-vv --bucket {url} --bucket-interval 200ms --local-age 1ms"):
        yield
    without_keys(Path("served").read_text())


def expect_alert(message: str, is_fenced: bool = False) -> None:
    def is_logged() -> bool:
        lines = Path("served").read_text().splitlines()
        return any("the backup has stopped" in line and message in line for line in lines)

    wait_until(f"the log says {message!r}", is_logged)
    wait_until("the metric has a problem", lambda: metric(HTTP, "problems") > 0)
    fails(f"bucket status {TO}", message)
    assert metric(HTTP, "fenced") == is_fenced
    without_keys(get(HTTP, "/metrics") + get(HTTP, "/v1/bucket"))
    # A problem of the bucket must not make a load balancer drop the server.
    get(HTTP, "/readyz")


def expect_stopped_backup(orders: Orders, message: str, is_fenced: bool = False) -> None:
    """The running server takes appends, keeps them on its disk, and says why."""
    n_evicted = first_local_offset(HTTP, "orders")
    orders.append()
    expect_alert(message, is_fenced)
    fails(f"bucket flush --retry-for 0s {TO}", message)
    assert first_local_offset(HTTP, "orders") == n_evicted, "records were EVICTED that the bucket lacks"


def expect_no_new_server(url: str, message: str) -> None:
    fails(f"-d new serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0 --bucket {url}", message)


def with_evicted_orders() -> tuple[Orders, str]:
    orders, url = Orders(), new_url()
    with evicting_server(url, s3().variables()):
        orders.append()
        orders.evict()
    return orders, url


def check_rejected_requests_lose_nothing() -> None:
    with DroppingProxy(s3()) as proxy, proxy.listen():
        orders, url = with_evicted_orders()
        unreadable = [
            (url, {**s3().variables(), "AWS_ACCESS_KEY_ID": WRONG_KEY}, "rejects the keys"),
            (url, {**s3().variables(), "AWS_SECRET_ACCESS_KEY": WRONG_SECRET}, "rejects the keys"),
            (url.replace(BUCKET, "misspelled"), s3().variables(), "no bucket of this name"),
        ]
        for given, variables, message in unreadable:
            with evicting_server(given, variables):
                expect_stopped_backup(orders, message)
                fails(f"--log orders read --retry-for 0s {TO}", message)
                expect_no_new_server(given, message)
                fails(f"-d new restore {given}", message)
        with evicting_server(url, s3().variables("reader")):
            expect_stopped_backup(orders, "denies access")
            orders.expect_served()
            run(f"proglog bucket verify {url} && proglog -d drill restore {url}")
            fails(f"-d taker restore {url} --take-over --yes", "denies access")
        for proxy.dropped_header in "If-Match", "If-None-Match":
            with evicting_server(url, proxy.variables()):
                expect_stopped_backup(orders, f"ignores {proxy.dropped_header},")
                orders.expect_served()
        with evicting_server(url, s3().variables()):
            orders.expect_backed_up(url)


def root_of(url: str) -> bytes:
    status, root = s3().request("GET", url.removeprefix(f"s3://{BUCKET}") + "/root")
    assert status == 200, root
    return root


def check_another_servers_backup_stays_as_it_is() -> None:
    orders, url = with_evicted_orders()
    root = root_of(url)
    expect_no_new_server(url, "has a backup")
    Path("stranger").mkdir()
    with contextlib.chdir("stranger"):
        others = Orders()
        with evicting_server(url, s3().variables()):
            expect_stopped_backup(others, "another server's backup", is_fenced=True)
            others.expect_served()
    assert root_of(url) == root, "a stranger has REPLACED the root"
    with evicting_server(url, s3().variables()):
        orders.append()
        orders.expect_backed_up(url)


def check_an_absent_server_loses_nothing() -> None:
    with Proxy(s3()) as proxy:
        orders, url = with_evicted_orders()
        with evicting_server(url, proxy.variables()):
            expect_stopped_backup(orders, "Connection refused")
            fails(f"--log orders read --retry-for 0s {TO}", "Connection refused")
            expect_no_new_server(url, "Connection refused")
            with proxy.listen():
                orders.expect_backed_up(url)


def check_a_hanging_bucket_loses_nothing() -> None:
    with Proxy(s3()) as proxy, proxy.listen():
        orders, url = with_evicted_orders()
        with evicting_server(url, proxy.variables()):
            orders.expect_backed_up(url)
            proxy.is_responding.clear()
            orders.append()
            wait_until("the backup is behind", lambda: metric(HTTP, "age_seconds") > 1)
            orders.append()
            assert run(f"proglog --log orders read --offset 100 {TO}").splitlines() == orders.lines.splitlines()[100:]
            assert metric(HTTP, "problems") == 0, "appends or local reads have WAITED for the request's timeout"
            expect_alert("no response within 30 s")
            assert first_local_offset(HTTP, "orders") == 100, "records were EVICTED that the bucket lacks"
            # The requests that have timed out take effect now.
            proxy.is_responding.set()
            orders.expect_backed_up(url)
