"""What a server reports about its bucket. Each function takes the server's address for HTTP."""

import json
import urllib.request
from datetime import UTC, datetime

from nodes import wait_until


def get(address: str, path: str) -> str:
    with urllib.request.urlopen(f"http://{address}{path}", timeout=60) as response:
        return response.read().decode()


def metric(address: str, series: str) -> float:
    lines = get(address, "/metrics").splitlines()
    (value,) = (line.split()[-1] for line in lines if line.startswith(f"proglog_bucket_{series} "))
    return float(value)


def first_local_offset(address: str, log: str) -> int:
    """The result is 0 if nothing is evicted."""
    return json.loads(get(address, f"/v1/logs/{log}")).get("first_local_offset", 0)


def wait_for_cut(address: str) -> None:
    """Waits until the bucket has all that was acknowledged so far, without a flush."""
    now = datetime.now(UTC)

    def has_later_cut() -> bool:
        time = json.loads(get(address, "/v1/bucket"))["cut_time"]
        return time is not None and datetime.fromisoformat(time) > now

    # A server commits no cut unless something has changed.
    urllib.request.urlopen(f"http://{address}/v1/records", b"a change", timeout=60).close()
    wait_until("the bucket has a later cut", has_later_cut)
