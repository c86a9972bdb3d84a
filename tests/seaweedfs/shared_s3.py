"""One SeaweedFS for all checks, since a new one takes 15 s to warm up. Each check has a prefix of its own."""

import contextlib
import functools
import itertools

from seaweed import Seaweed, seaweed

CLEANUP = contextlib.ExitStack()
_NUMBERS = itertools.count()


@functools.cache
def s3() -> Seaweed:
    return CLEANUP.enter_context(seaweed())


def new_url() -> str:
    return s3().url(f"check-{next(_NUMBERS)}")
