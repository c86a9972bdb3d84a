"""Records that compress far better in a producer's large batches than in small blocks, and a producer for them."""

import itertools
import json
import random
import subprocess
from collections.abc import Iterable, Iterator


def container_logs() -> Iterator[bytes]:
    """Log lines with the metadata of one of 60 pods each, as a log shipper sends them."""
    chance = random.Random(1)
    id_bytes = {"pod_name": 5, "pod_id": 16, "template_hash": 5, "host": 1, "docker_id": 32, "container_hash": 32}
    shared = {"namespace_name": "prod", "container_name": "shop", "labels": {"app": "shop"}}
    pods = [shared | {name: chance.randbytes(n_bytes).hex() for name, n_bytes in id_bytes.items()} for _ in range(60)]
    for time_ms in itertools.count(1_798_000_000_000):
        line = f"GET /orders/{chance.randrange(10**6)} 200 {chance.randrange(300)}ms"
        yield json.dumps({"time": time_ms, "log": line, "kubernetes": chance.choice(pods)}).encode()


def documents() -> Iterator[bytes]:
    """Versions of a price list of 30 KB. Each has the same items with new prices."""
    chance = random.Random(1)
    items = [{"sku": chance.randbytes(16).hex(), "stock": chance.randrange(1000), "cents": 1000} for _ in range(400)]
    for version in itertools.count():
        for item in items:
            item["cents"] = chance.randrange(100_000)
        yield json.dumps({"version": version, "items": items}).encode()


def produce(servers: str, topic: str, values: Iterable[bytes], codec: str = "zstd") -> None:
    """Sends the values to partition 0 with kcat, each with its own key, in compressed batches of the default size."""
    lines = b"".join(b"%d:%b\n" % numbered for numbered in enumerate(values))
    command = ["kcat", "-P", "-b", servers, "-t", topic, "-p0", "-K:", f"-z{codec}", "-Xenable.idempotence=true"]
    # The producer waits until a batch is full.
    subprocess.run([*command, "-Xlinger.ms=1000", "-Xqueue.buffering.max.messages=1000000"], input=lines, check=True)
