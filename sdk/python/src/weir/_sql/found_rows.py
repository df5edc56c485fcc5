"""Limits the rows that blocks seem to handle to those that the handler has found, and that have not failed.

A heartbeat also writes without an error, and would otherwise outnumber the failures of a quiet queue. Rows are counted
in calls of the failing step, as errors are; see rows_per_call.py.
"""

from collections import defaultdict

from weir._sql.paths import Path, shares_loop
from weir._sql.rows_per_call import calls_of
from weir._sql.write_log import COUNTED_STATEMENTS, WriteLog

# With more errors than this for each row found, the work comes from elsewhere, such as a message broker.
MAX_ERRORS_PER_ROW = 10


class _Source:
    """A query that precedes the failing step, or the load that the handler reports."""

    def __init__(self, path: Path, is_in_other_task: bool) -> None:
        self.path = path
        self.is_in_other_task = is_in_other_task
        self.sql: str | bytes = ""
        self.latest = 0
        self.found = 0
        self.errors = 0
        self.unfailed = 0.0
        self._taken: dict[Path, float] = defaultdict(float)  # by block, because one row may go through several
        self._rows_per_call = 1
        self._runs = 0
        self._changes = 0
        self._has_been_empty = False

    @property
    def is_search(self) -> bool:
        """Settings have the same number of rows nearly every time, and a queue does only while it has a backlog."""
        return self._has_been_empty or 2 * self._changes > self._runs

    def add(self, rows: int, rows_per_call: int) -> None:
        self._changes += self._runs > 0 and rows != self.latest
        self._runs += 1
        self._has_been_empty |= rows == 0
        self._rows_per_call = rows_per_call
        self.latest = rows
        self.found += max(rows, 0)
        self.unfailed += calls_of(rows, rows_per_call)

    def note_error(self, chunk: int) -> None:
        if chunk > self._rows_per_call:  # the rows so far need fewer calls than was assumed
            self.unfailed *= self._rows_per_call / chunk
            self._rows_per_call = chunk
        self.errors += 1
        self.unfailed = max(self.unfailed - 1, 0)

    def take(self, path: Path, rows: float) -> float:
        rows = max(min(rows, self.unfailed - self._taken[path]), 0)
        self._taken[path] += rows
        return rows


class FoundRows:
    def __init__(self, load: int) -> None:
        self._queries: dict[tuple[Path, int], _Source] = {}  # by block and number
        self._load = _Source((), is_in_other_task=False)
        self._total_load = load
        self._has_other_source = False  # a row has failed that no search had found

    @property
    def is_pass_empty(self) -> bool:
        """Reports whether the current pass of the handler's loop has no rows with which to try the step."""
        return self.has_found_nothing and not any(search.is_in_other_task for search in self._searches())

    @property
    def has_found_nothing(self) -> bool:
        return bool(self._searches()) and not self.has_rows

    @property
    def has_rows(self) -> bool:
        return any(search.latest for search in self._searches())

    def note_block(self, path: Path, writes: WriteLog, is_in_other_task: bool, rows_per_call: int) -> None:
        """A block that finds nothing may skip its later queries, which then have no rows either."""
        for number in range(COUNTED_STATEMENTS):
            if number in writes.reads and number < len(writes.row_counts):
                source = self._queries.setdefault((path, number), _Source(path, is_in_other_task))
                source.sql = writes.reads[number]
                source.add(writes.row_counts[number], rows_per_call)
            elif skipped := self._queries.get((path, number)):
                skipped.latest = 0

    def note_load(self, total: int, rows_per_call: int) -> None:
        self._load.add(total - self._total_load, rows_per_call)
        self._total_load = total

    def note_error(self, chunk: int) -> None:
        if self.is_pass_empty and not any(search.unfailed for search in self._searches()):
            self._has_other_source = True
        for source in (*self._sources(), self._load):
            source.note_error(chunk)

    def needs_search(self, path: Path, step: Path) -> bool:
        """Reports whether only a search can show that a block has a row. One in the loop over the rows always has."""
        return not all(shares_loop(path, step, after=search.path) for search in self._searches())

    def take_searched(self, path: Path, rows: float) -> float:
        return self._take(path, rows, self._searches())

    def latest_rows(self, writes: WriteLog) -> int:
        """Returns the work of a block that has just been noted, and that takes the step itself."""
        sources = [each for each in self._sources() if each.is_search or writes.changes_table_of(each.sql)]
        rows = [abs(source.latest) for source in sources]  # an unknown count stands for one row
        return max([*rows, min(self._load.latest, 1)])  # load may be in bytes

    def take_any(self, path: Path, rows: float, writes: WriteLog) -> float:
        """A query may only read settings, unless the block changes its table."""
        sources = [each for each in self._sources() if writes.changes_table_of(each.sql)]
        if any(source.latest < 0 for source in sources):  # sqlite3 does not count the rows of a read
            return rows
        return self._take(path, rows, [*sources, self._load])

    def _take(self, path: Path, rows: float, sources: list[_Source]) -> float:
        """Charges every source, because several may have found the same rows."""
        granted = {source: source.take(path, rows) for source in (*self._sources(), self._load)}
        return max((granted[source] for source in sources), default=0)

    def _sources(self) -> list[_Source]:
        return list(self._queries.values())  # another thread may add one

    def _searches(self) -> list[_Source]:
        """Returns the queries that look for work, provided that their rows explain the errors."""
        searches = [source for source in self._sources() if source.is_search]
        errors = min((search.errors for search in searches), default=0)
        is_enough = errors <= MAX_ERRORS_PER_ROW * sum(search.found for search in searches)
        return searches if is_enough and not self._has_other_source else []
