"""Tells good rows from rows that are given up, where the code lets a row bypass the failing step.

Both write, and neither has an error. But a row is given up only after it has failed, so such rows cannot outnumber the
failures.
"""

from collections.abc import Hashable

from weir._lease import now

# Leaves a margin for rows that get a single attempt.
FAILURE_WEIGHT = 1.5
# The counts fade while rows pass, or the report of a long outage would outlast it by hours. They fade only a little
# with each run, because the runs may be minutes apart.
HALF_LIFE, LEAST_KEPT = 15.0, 0.8


class Balance:
    def __init__(self) -> None:
        self._failures = 0.0
        self._passes: dict[Hashable, float] = {}  # by block, because one row may go through several
        self._last_pass = now()

    @property
    def shows_good_rows(self) -> bool:
        return max(self._passes.values(), default=0) > FAILURE_WEIGHT * self._failures

    @property
    def has_passes(self) -> bool:
        return bool(self._passes)

    def add_failures(self, rows: int) -> None:
        self._failures += rows

    def add_passes(self, rows: float, block: Hashable) -> None:
        kept = max(0.5 ** ((now() - self._last_pass) / HALF_LIFE), LEAST_KEPT)
        self._last_pass = now()
        self._failures *= kept
        faded = {key: count * kept for key, count in self._passes.items()}
        self._passes = faded | {block: faded.get(block, 0) + rows}  # another thread may be reading the old one
