"""PROGLOG_BENCH_SCALE is a factor for the sizes, rounds and durations of every benchmark. Below 1, a run is a trial."""

import os

SCALE = float(os.environ.get("PROGLOG_BENCH_SCALE", 1))
# The figures of a trial aren't representative, so a missed target doesn't fail it.
IS_TRIAL = SCALE < 1


def scaled(number: int, least: int = 1) -> int:
    return max(round(number * SCALE), least)
