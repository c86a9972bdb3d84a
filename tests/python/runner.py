"""Runs checks, each in a directory of its own, with the program on the path."""

import contextlib
import logging
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Callable


def passes(name: str, check: Callable[[], None], binary: str) -> bool:
    began, is_passed = time.monotonic(), False
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        os.symlink(binary, "proglog")
        os.environ["PATH"] = f"{folder}:{os.path.dirname(sys.executable)}:{os.environ['PATH']}"
        try:
            check()
            is_passed = True
        except Exception:
            traceback.print_exc()
    print(f"{'ok    ' if is_passed else 'FAILED'} {name} ({time.monotonic() - began:.0f} s)", flush=True)
    return is_passed


def main(usage: str, modules: list[str], only_if_named: str, clean_up: Callable[[], None] = lambda: None) -> None:
    """The arguments are the program, and names of the modules' functions `check_NAME`."""
    checks = {}
    for module in modules:
        functions = vars(__import__(module)).items()
        found = {name.removeprefix("check_"): check for name, check in functions if name.startswith("check_")}
        assert found, f"{module} has no check"
        assert not checks.keys() & found.keys(), f"{module} hides the checks {checks.keys() & found.keys()}"
        checks |= found
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(checks):
        sys.exit(f"{usage}\nChecks: {' '.join(checks)}")
    logging.disable()
    names = sys.argv[2:] or [name for name in checks if name not in only_if_named.split()]
    try:
        results = [passes(name, checks[name], os.path.realpath(sys.argv[1])) for name in names]
    finally:
        clean_up()
    print(f"{sum(results)} passed, {results.count(False)} failed", flush=True)
    # Without waiting for clients that a failed check has left behind.
    os._exit(not all(results))
