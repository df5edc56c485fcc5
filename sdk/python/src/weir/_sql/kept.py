"""Follows the writes that a block would commit, which show whether some of its rows have succeeded."""

from collections import Counter
from dataclasses import dataclass
from typing import Any, NamedTuple

from weir._sql.paths import Path, current_path
from weir._sql.syntax import target


class Site(NamedTuple):
    """Identifies a write. Its text cannot, because Django saves a job as running and as failed with the same one."""

    path: Path
    target: tuple[str, str]


@dataclass(slots=True)
class _Write:
    site: Site
    follows_error: bool
    rows: int = 1


class Kept:
    """Reads the stack for each write, so only a block whose last run has failed is followed."""

    def __init__(self) -> None:
        self.found = -1  # the rows of the first statement, which usually looks for work; SQLite does not say
        self._is_searching = False
        self._writes: list[_Write] = []
        self._shared: dict[Site, Site] = {}  # a batch may have millions of writes, but few sites
        self._savepoints: dict[str, int] = {}  # the number of earlier writes, by name
        self._checkpoint = 0
        self._running: _Write | None = None
        self._cursor: Any = None

    def sites(self, follows_error: bool | None = None) -> set[Site]:
        return {write.site for write in self._writes if follows_error in (None, write.follows_error)}

    def most_rows(self) -> int:
        """Returns the most rows that one site has written, in a loop or in bulk.

        A site that only precedes the errors is left out, because it may claim rows that are then never tried.
        """
        later = self.sites(follows_error=True)
        writes = [write for write in self._writes if write.site in later]
        repeats = Counter(write.site for write in writes)
        return max([0, *repeats.values(), *(write.rows for write in writes)])

    def begin_search(self, cursor: Any) -> None:
        self._is_searching = True
        self._cursor = cursor

    def begin_write(self, sql: str | bytes, cursor: Any, follows_error: bool) -> None:
        site = Site(current_path(), target(sql))
        self._running = _Write(self._shared.setdefault(site, site), follows_error)
        self._cursor = cursor
        self._writes.append(self._running)

    def end_statement(self, rows: int = -1) -> None:
        """Is called as late as possible, because a cursor may know its count only once its rows have been read."""
        if not self._running and not self._is_searching:
            return
        rows = max(rows, getattr(self._cursor, "rowcount", -1))
        if self._is_searching:
            self.found = rows
        if self._running:
            self._running.rows = max(1, rows)
        self._is_searching = False
        self._running = None
        self._cursor = None

    def set_savepoint(self, sql: str | bytes) -> None:
        self._savepoints[_savepoint_name(sql)] = len(self._writes)

    def checkpoint(self) -> None:
        self._checkpoint = len(self._writes)

    def undo_statement(self) -> set[Site]:
        return self._undo(len(self._writes) - bool(self._running))

    def undo_savepoint(self, sql: str | bytes) -> set[Site]:
        return self._undo(self._savepoints.get(_savepoint_name(sql), len(self._writes)))

    def undo_to_checkpoint(self) -> set[Site]:
        return self._undo(self._checkpoint)

    def _undo(self, kept: int) -> set[Site]:
        self.end_statement()
        undone = {write.site for write in self._writes[kept:]}
        del self._writes[kept:]
        return undone


def _savepoint_name(sql: str | bytes) -> str:
    text = sql if isinstance(sql, str) else sql.decode("latin-1")
    return text.partition(";")[0].partition("/*")[0].split()[-1].lower()
