"""One S3 server for all checks, since a new SeaweedFS takes 15 s to warm up. Each check has a prefix of its own."""

import contextlib
import functools
import itertools
import os

from minio_server import Minio
from seaweed import Seaweed, seaweed

CLEANUP = contextlib.ExitStack()
_NUMBERS = itertools.count()


@functools.cache
def s3() -> Seaweed:
    kind = {"seaweedfs": Seaweed, "minio": Minio}[os.environ.get("PROGLOG_STORE", "seaweedfs")]
    return CLEANUP.enter_context(seaweed(kind))


def new_url() -> str:
    return s3().url(f"check-{next(_NUMBERS)}")
