"""Limits for how long rows can excuse errors by their number alone.

Rows that a filter lets skip the failing step look like good rows, and may outnumber the errors throughout an outage.
"""

from weir._sql.streak import OUTAGE_MEMORY, Streak

MAX_EXCUSED = 300.0


class ExcuseLimit:
    """Spans the consecutive series of errors that only such rows have ended."""

    def __init__(self, streak: Streak) -> None:
        self._since = streak.since
        self._last_error = streak.last

    def excuses(self, streak: Streak) -> bool:
        if streak.since - self._last_error > OUTAGE_MEMORY:
            self._since = streak.since
        self._last_error = streak.last
        return self._last_error - self._since < MAX_EXCUSED
