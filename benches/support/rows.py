"""What benchmarks share that consist of rows with targets."""

import argparse
import os
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack

from scale import IS_TRIAL, SCALE
from servers import enter_scratch_directory

# A row prints its figures, and yields each of its targets with whether it is met.
Targets = Iterator[tuple[str, bool]]


def heading(title: str, ours: str, other: str) -> None:
    print(f"\n{title:44} {ours:>9} {other:>9}  ratio (range)", flush=True)


def program(name: str) -> str:
    if not (path := shutil.which(name)):
        raise argparse.ArgumentTypeError(f"can't run {name}")
    return os.path.realpath(path)


def run_rows(rows: list[Callable[[], Targets]]) -> int:
    """Runs them in a temporary directory. Returns the exit code, which is 1 if a target is missed."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if IS_TRIAL:
        print(f"This is a trial at {SCALE:.0%} of the size. Its figures aren't representative.")
    n_missed = 0
    with ExitStack() as stack:
        enter_scratch_directory(stack)
        for row in rows:
            for target, is_met in row():
                print(f"    target: {target}{'' if is_met else ': MISSED'}", flush=True)
                n_missed += not is_met
    return int(n_missed > 0 and not IS_TRIAL)
