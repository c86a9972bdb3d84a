"""The commands of the manual and of the changelog for Kubernetes, and a shell that runs them as printed."""

import contextlib
import re
import shlex
import subprocess
import textwrap
import time
from collections.abc import Callable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PAGES = ("docs/kubernetes.md", "docs/kubernetes-recovery.md", "CHANGELOG.md")
TIMEOUT_SECONDS = 300
# What differs between runs: the cluster's id, which node leads or responds, and the measurements of a status.
VARYING = r"\b[0-9a-f]{16}\b|proglog-\d(?= sees)|(?:leader|follower) .*(?= never )"


def _code(heading: str) -> list[str]:
    """The indented code blocks under a heading. One with `$` lines includes their output and its empty lines."""
    page = "".join((ROOT / name).read_text() for name in PAGES)
    section = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#|\Z)", page, re.M | re.S)
    assert section, f"the manual has no heading {heading!r}"
    found = re.findall(r"^    \$ .*\n(?:    .*\n|\n(?=    ))*|(?:^    .*\n)+", section[1], re.M)
    assert found, f"the manual has no command under {heading!r}"
    return [textwrap.dedent(block) for block in found]


def blocks(heading: str) -> list[str]:
    """The code blocks under a heading, without the output that they show."""
    return ["".join(re.findall(r"^\$ (.*\n)", block, re.M)) or block for block in _code(heading)]


def run_and_compare(heading: str, index: int) -> None:
    """Runs a block with `$` lines, and compares its output with the page's."""

    def words(text: str) -> list[str]:
        return re.sub(VARYING, "X", text).split()

    printed = run(blocks(heading)[index])
    shown = re.sub(r"^\$ .*\n", "", _code(heading)[index], flags=re.M)
    assert words(printed) == words(shown), f"the page shows:\n{shown}\nbut the commands print:\n{printed}"


def example(name: str) -> str:
    """A manifest that the manual links to."""
    return (ROOT / "examples/kubernetes" / name).read_text()


def run(script: str, stdin: str = "") -> str:
    """Runs commands that must succeed, and returns their output. Lines that end in `&` are port forwards."""
    lines = script.splitlines()
    with contextlib.ExitStack() as forwards:
        for line in lines:
            if line.endswith("&"):
                forwards.enter_context(port_forward(line))
        status, output = _bash("\n".join(line for line in lines if not line.endswith("&")), stdin)
    assert status == 0, f"failed: {script}\n{output}"
    return output


def expect_failure(script: str, reason: str) -> None:
    status, output = _bash(script, "")
    assert status != 0 and reason in output, f"should fail with {reason!r}: {script}\n{output}"


def _bash(script: str, stdin: str) -> tuple[int, str]:
    done = subprocess.run(
        ["bash", "-euo", "pipefail", "-c", script],
        input=stdin, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=TIMEOUT_SECONDS,
    )
    return done.returncode, done.stdout


@contextlib.contextmanager
def port_forward(line: str) -> Iterator[None]:
    with subprocess.Popen(shlex.split(line.removesuffix("&")), stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout and process.stdout.readline().startswith("Forwarding"), f"failed: {line}"
            yield
        finally:
            process.kill()


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.1)
