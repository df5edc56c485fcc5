"""Follows the writes and savepoints that a block would commit, which show whether some of its rows have succeeded."""

from collections import Counter
from dataclasses import dataclass
from typing import Any

from weir._sql.sites import call_site
from weir._sql.syntax import target

# A call site must reach beyond a driver in pure Python, and beyond tracing libraries.
_LEVELS = 12


@dataclass(slots=True)
class _Step:
    """A write or a savepoint. Steps share a `site` if one line of the application has sent them, for one table."""

    site: int
    follows_error: bool
    rows: int  # is 0 only for a savepoint


class Kept:
    """Reads the stack for each step, so only a block whose last run has failed is followed."""

    def __init__(self) -> None:
        self._steps: list[_Step] = []
        self._savepoints: dict[str, int] = {}  # their positions among the steps, by name
        self._checkpoint = 0
        self._running: _Step | None = None
        self._cursor: Any = None

    @property
    def has_writes(self) -> bool:
        return any(step.rows for step in self._steps)

    def has_any(self, sites: set[int]) -> bool:
        return any(step.site in sites for step in self._steps)

    def most_rows(self) -> int:
        """Returns the most rows that one site has written, in a loop or in bulk.

        Writes before the first error are left out, because they may claim a batch that then fails as a whole.
        """
        writes = [step for step in self._steps if step.rows and step.follows_error]
        repeats = Counter(step.site for step in writes)
        return max([0, *repeats.values(), *(step.rows for step in writes)])

    def begin_write(self, sql: str | bytes, cursor: Any, follows_error: bool) -> None:
        self._running = _Step(hash((call_site(_LEVELS), target(sql))), follows_error, rows=1)
        self._cursor = cursor
        self._steps.append(self._running)

    def end_write(self, rows: int = 0) -> None:
        """Is called as late as possible, because a cursor may know its count only once its rows have been read."""
        if self._running:
            self._running.rows = max(1, rows, getattr(self._cursor, "rowcount", 0))
        self._running = None
        self._cursor = None

    def drop_failed_write(self) -> None:
        if self._running:
            self._steps.pop()
        self.end_write()

    def set_savepoint(self, sql: str | bytes) -> None:
        self._savepoints[_savepoint_name(sql)] = len(self._steps)
        self._steps.append(_Step(hash(call_site(_LEVELS)), follows_error=False, rows=0))

    def roll_back(self, sql: str | bytes) -> int | None:
        """Returns the site of the savepoint."""
        position = self._savepoints.get(_savepoint_name(sql), len(self._steps))
        undone = self._steps[position:]
        del self._steps[position:]
        return undone[0].site if undone else None

    def checkpoint(self) -> None:
        self._checkpoint = len(self._steps)

    def rewind(self) -> None:
        self.end_write()
        del self._steps[self._checkpoint:]


def _savepoint_name(sql: str | bytes) -> str:
    text = sql if isinstance(sql, str) else sql.decode("latin-1")
    return text.partition(";")[0].partition("/*")[0].split()[-1].lower()
