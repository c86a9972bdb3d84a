"""HTTP clients that append through the service, and compare each node's log with what they were told."""

import collections
import contextlib
import http.client
import itertools
import json
import socket
import ssl
import threading
import time
from collections.abc import Iterator

from manual import wait_until

SERVICE = "proglog"
N_WRITERS = 4
# Kubernetes picks a pod for each connection, so connections are kept short.
REQUESTS_PER_CONNECTION = 20
# Paces the writers, which share the CPUs with Kubernetes.
PAUSE_SECONDS = 0.05
TEST_RECORD = "appended by helm test"


class Clients:
    def __init__(self) -> None:
        self.acknowledged: dict[int, str] = {}
        # Values that may or may not have been appended.
        self.unknown: set[str] = set()
        self.n_rejected = 0
        # The longest time without an acknowledgement during the last load.
        self.longest_pause = 0.0
        self._last_acknowledged = 0.0
        self._faults: list[str] = []
        self._values = itertools.count()
        self._lock = threading.Lock()
        self._tls: ssl.SSLContext | None = None
        self._headers = {"Accept": "application/json"}

    def authenticate(self, ca_file: str, token: str) -> None:
        self._tls = ssl.create_default_context(cafile=ca_file)
        self._headers["Authorization"] = f"Bearer {token}"

    @contextlib.contextmanager
    def load(self) -> Iterator[None]:
        """Appends before, during and after the block."""
        stop = threading.Event()
        writers = [threading.Thread(target=self._write, args=[stop], daemon=True) for _ in range(N_WRITERS)]
        self.longest_pause, self._last_acknowledged = 0.0, time.monotonic()
        for writer in writers:
            writer.start()
        self._wait_for_appends()
        yield
        self._wait_for_appends()
        stop.set()
        for writer in writers:
            writer.join()

    def _wait_for_appends(self) -> None:
        goal = len(self.acknowledged) + 50
        wait_until("appends are acknowledged", lambda: len(self.acknowledged) >= goal)

    @contextlib.contextmanager
    def _connect(self, address: str) -> Iterator[http.client.HTTPConnection]:
        with contextlib.closing(http.client.HTTPConnection(SERVICE, 8080)) as connection:
            connection.auto_open = 0
            connection.sock = socket.create_connection((address, 8080), timeout=3)
            connection.sock.settimeout(60)
            if self._tls:
                connection.sock = self._tls.wrap_socket(connection.sock, server_hostname=SERVICE)
            yield connection

    def _write(self, stop: threading.Event) -> None:
        while not stop.wait(PAUSE_SECONDS):
            with contextlib.suppress(OSError, http.client.HTTPException), self._connect(SERVICE) as connection:
                for _ in range(REQUESTS_PER_CONNECTION):
                    if stop.wait(PAUSE_SECONDS) or not self._append(connection):
                        break

    def _append(self, connection: http.client.HTTPConnection) -> bool:
        """Appends a record and reads it back. Returns whether both succeeded."""
        value = f"record {next(self._values)}"
        self.unknown.add(value)
        connection.request("POST", "/v1/records", value, self._headers)
        response = connection.getresponse()
        body = response.read()
        if response.status != 201:
            if response.headers["Retry-After"]:
                with self._lock:
                    self.unknown.remove(value)
                    self.n_rejected += 1
            return False
        offset = json.loads(body)["first_offset"]
        self._acknowledge(offset, value)
        if response.will_close:
            return False
        status, records = self._read(connection, offset, 1)
        if status in (200, 404, 416) and records != {offset: value}:
            self._faults.append(f"LOST: offset {offset} had {value}, and a read got {status}, {records}")
        return status == 200 and connection.sock is not None

    def _acknowledge(self, offset: int, value: str) -> None:
        with self._lock:
            if offset in self.acknowledged:
                self._faults.append(f"offset {offset} was given to {self.acknowledged[offset]} and to {value}")
            self.acknowledged[offset] = value
            self.unknown.remove(value)
            now = time.monotonic()
            self.longest_pause = max(self.longest_pause, now - self._last_acknowledged)
            self._last_acknowledged = now

    def _read(self, connection: http.client.HTTPConnection, offset: int, limit: int) -> tuple[int, dict[int, str]]:
        connection.request("GET", f"/v1/records?offset={offset}&limit={limit}", headers=self._headers)
        response = connection.getresponse()
        body = response.read()
        records = json.loads(body)["records"] if response.status == 200 else []
        return response.status, {record["offset"]: record["text"] for record in records}

    def _read_all(self, address: str) -> dict[int, str]:
        records: dict[int, str] = {}
        with self._connect(address) as connection:
            while True:
                status, page = self._read(connection, max(records, default=-1) + 1, 10000)
                assert status == 200, f"{address} responds to a read with {status}"
                if not page:
                    return records
                records |= page

    def verify(self, addresses: list[str]) -> int:
        """Reads the whole log from each node. Returns the number of records."""
        assert not self._faults, "\n".join(self._faults)
        records, *others = map(self._read_all, addresses)
        lost = {offset: value for offset, value in self.acknowledged.items() if records.get(offset) != value}
        assert not lost, f"LOST: {len(lost)} records, such as {next(iter(lost.items()))}"
        assert all(other == records for other in others), "DIFFERENT: the nodes don't have the same records"
        counts = collections.Counter(value for value in records.values() if value != TEST_RECORD)
        twice = [value for value, count in counts.items() if count > 1]
        assert not twice, f"TWICE: {twice[:10]}"
        foreign = counts.keys() - self.acknowledged.values() - self.unknown
        assert not foreign, f"FOREIGN: rejected or never sent: {sorted(foreign)[:10]}"
        return len(records)
