"""Follows the pods of a release through the API's watch, so that no short-lived state is missed."""

import itertools
import json
import subprocess
import threading
import time
from dataclasses import dataclass

from manual import wait_until


@dataclass(frozen=True)
class Pod:
    uid: str
    address: str | None
    host: str | None
    is_ready: bool
    # Whether it has become ready and isn't terminating, even if it fails a probe now.
    is_running: bool
    is_unschedulable: bool


class Pods:
    def __init__(self, release: str) -> None:
        # Replaced, never changed, so other threads may iterate over it.
        self.by_name: dict[str, Pod] = {}
        # The low-water mark since it was last assigned.
        self.fewest_running = 0
        # The time of each event, and how many pods were ready after it.
        self.history: list[tuple[float, int]] = []
        labels = f"app.kubernetes.io/name=proglog,app.kubernetes.io/instance={release}"
        # Without a resource version, the API server may time out waiting for its cache.
        path = f"/api/v1/namespaces/default/pods?watch=1&resourceVersion=0&timeoutSeconds=86400&labelSelector={labels}"
        self._watch = subprocess.Popen(["kubectl", "get", "--raw", path], stdout=subprocess.PIPE)
        threading.Thread(target=self._follow, daemon=True).start()

    def _follow(self) -> None:
        for line in self._watch.stdout or ():
            event = json.loads(line)
            assert event["type"] != "ERROR", event
            metadata, spec, status = (event["object"][key] for key in ("metadata", "spec", "status"))
            pods = {name: pod for name, pod in self.by_name.items() if name != metadata["name"]}
            if event["type"] != "DELETED":
                conditions = {each["type"]: each["status"] for each in status.get("conditions", [])}
                is_terminating = "deletionTimestamp" in metadata
                is_ready = conditions.get("Ready") == "True"
                was_running = any(pod.uid == metadata["uid"] and pod.is_running for pod in self.by_name.values())
                pods[metadata["name"]] = Pod(
                    uid=metadata["uid"],
                    address=status.get("podIP"),
                    host=spec.get("nodeName"),
                    is_ready=is_ready and not is_terminating,
                    is_running=(is_ready or was_running) and not is_terminating,
                    is_unschedulable=conditions.get("PodScheduled") == "False",
                )
            self.by_name = pods
            self.fewest_running = min(self.fewest_running, sum(pod.is_running for pod in pods.values()))
            self.history.append((time.monotonic(), self.n_ready()))

    def n_ready(self) -> int:
        return sum(pod.is_ready for pod in self.by_name.values())

    def seconds_below(self, count: int, since: float) -> float:
        """For how long fewer than `count` pods have been ready, in total."""
        events = [*(event for event in self.history if event[0] >= since), (time.monotonic(), 0)]
        return sum(end - start for (start, n_ready), (end, _) in itertools.pairwise(events) if n_ready < count)

    def uids(self) -> set[str]:
        return {pod.uid for pod in self.by_name.values()}

    def wait_ready(self, count: int, replaced: set[str] | None = None) -> None:
        """Waits until there are exactly `count` pods, all ready, and the `replaced` UIDs are gone."""
        wait_until(
            f"{count} pods are ready",
            lambda: not self.uids() & (replaced or set()) and self.n_ready() == len(self.by_name) == count,
        )
