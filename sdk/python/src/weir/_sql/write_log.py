"""Follows the writes that a block would commit, which show whether some of its rows have succeeded."""

from collections import Counter
from typing import Any, NamedTuple

from weir._sql.failures import WorkDiscarded
from weir._sql.paths import Path, current_path, order, whole_path_of
from weir._sql.syntax import may_return_rows, mentions, only_inserts, target

# A block looks for work with one of its first statements.
COUNTED_STATEMENTS = 8


class Site(NamedTuple):
    """Identifies a write. Its text cannot, because Django saves a job as running and as failed with the same one."""

    path: Path
    target: tuple[str, str]


class Moment(NamedTuple):
    """Where an error was raised, and how many writes the block had begun by then."""

    path: Path
    writes: int


class _Write(NamedTuple):
    site: Site
    number: int
    follows_error: bool


class WriteLog:
    """Reads the stack for each write, so only a block whose last run has failed is followed."""

    def __init__(self) -> None:
        self.row_counts: list[int] = []  # with -1 where the driver does not say, as SQLite's does not for a read
        self.reads: dict[int, str | bytes] = {}  # those statements that return their rows, by number
        self._has_inserted = False
        self._query_paths: list[Path] = []
        self._is_querying = False
        self._begun = 0
        self._writes: list[_Write] = []
        self._shared: dict[Site, Site] = {}  # a batch may have millions of writes, but few sites
        self._savepoints: dict[str, int] = {}  # the number of earlier writes, by name
        self._checkpoint = 0
        self._is_writing = False
        self._cursor: Any = None

    @property
    def found(self) -> int:
        """The rows of the first statement, which usually looks for work."""
        return next(iter(self.row_counts), -1)

    @property
    def search(self) -> Path:
        """The first statement with several rows."""
        return next((path for path, rows in zip(self._query_paths, self.row_counts) if rows > 1), ())

    @property
    def most_rows_written(self) -> int:
        return max((rows for number, rows in enumerate(self.row_counts) if number not in self.reads), default=0)

    @property
    def is_more_than_heartbeat(self) -> bool:
        return self._has_inserted or self.most_rows_written > 1 or max(self.counts().values(), default=0) > 1

    def changes_table_of(self, query: str | bytes) -> bool:
        """A write with an unknown table, such as one that begins with WITH, may."""
        return any(not table or mentions(query, table) for table in {site.target[1] for site in self.sites()})

    def sites(self, only_after_error: bool = False) -> set[Site]:
        return {write.site for write in self._writes if write.follows_error or not only_after_error}

    def paths(self) -> list[Path]:
        return [site.path for site in self.sites()]

    def moment_of(self, error: BaseException) -> Moment:
        """A missing commit has no place in the code that a good row would get past."""
        return Moment(() if isinstance(error, WorkDiscarded) else whole_path_of(error), self._begun)

    def counts(self) -> Counter[Site]:
        return Counter(write.site for write in self._writes)

    def of_clean_passes(self, first_error: Moment, last_error: Moment, errors: int) -> set[Site]:
        """Returns the writes which show that a loop has made a whole pass before its first error, or after its last.

        Comparing the numbers of writes and errors would prove nothing, because one error may fail a chunk of rows. A
        single write after the last error may be the claim that finds no more rows. Writes that the failed rows have
        not made may belong to another loop.
        """
        before = {write.site for write in self._writes if write.number <= first_error.writes}
        after = Counter(write.site for write in self._writes if write.number > last_error.writes)
        earlier = self.counts() - after
        repeated = (site for site, count in after.items() if count > 1 and earlier[site] >= errors)
        leading = {site for site in before if order(site.path, first_error.path) > 0}
        return leading | {site for site in repeated if order(site.path, last_error.path) < 0}

    def begin_query(self, sql: str | bytes, cursor: Any) -> None:
        self._is_querying = len(self.row_counts) < COUNTED_STATEMENTS
        self._cursor = cursor
        if self._is_querying:
            self._query_paths.append(current_path())
            self._has_inserted |= only_inserts(sql)
            if may_return_rows(sql):
                self.reads[len(self.row_counts)] = sql

    def begin_write(self, sql: str | bytes, follows_error: bool) -> None:
        site = Site(current_path(), target(sql))
        self._begun += 1
        self._is_writing = True
        self._writes.append(_Write(self._shared.setdefault(site, site), self._begun, follows_error))

    def end_statement(self, rows: int = -1) -> None:
        """Is called as late as possible, because a cursor may know its count only once its rows have been read."""
        if self._is_querying:
            self.row_counts.append(max(rows, getattr(self._cursor, "rowcount", -1)))
        self._is_querying = False
        self._is_writing = False
        self._cursor = None

    def set_savepoint(self, sql: str | bytes) -> None:
        self._savepoints[_savepoint_name(sql)] = len(self._writes)

    def checkpoint(self) -> None:
        self._checkpoint = len(self._writes)

    def undo_statement(self) -> set[Site]:
        return self._undo(len(self._writes) - self._is_writing)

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
