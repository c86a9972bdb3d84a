"""Compares measurements by turns, so that a busy machine slows all alike."""

import statistics
from collections.abc import Callable, Sequence
from typing import TypeVar

from scale import scaled

Result = TypeVar("Result")


def by_turns(n_rounds: int, runs: Sequence[Callable[[], Result]]) -> list[list[Result]]:
    """Returns each round's results, in the order of `runs`. Every second round runs them backwards."""
    return [[run() for run in runs[:: (-1) ** n]][:: (-1) ** n] for n in range(n_rounds)]


def compare(what: str, n_rounds: int, ours: Callable[[], float], other: Callable[[], float]) -> float:
    """Runs both by turns, and prints the medians, and the median of the rounds' ratios, which it returns."""
    return print_ratio(what, by_turns(scaled(n_rounds), (ours, other)))


def print_ratio(what: str, rounds: Sequence[Sequence[float]]) -> float:
    """Does the same for pairs that are measured already."""
    first, second = (statistics.median(each) for each in zip(*rounds, strict=True))
    ratios = sorted(one / two for one, two in rounds)
    spread = f"{ratios[0]:.2f} to {ratios[-1]:.2f}"
    print(f"{what:44} {first:9.1f} {second:9.1f}  {statistics.median(ratios):.2f} ({spread})", flush=True)
    return statistics.median(ratios)
