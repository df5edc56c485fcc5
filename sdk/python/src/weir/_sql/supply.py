"""Limits the rows that blocks seem to handle to those that the handler's queries have found, and that have not failed.

A heartbeat also writes without an error, and would otherwise outnumber the failures of a quiet queue.
"""

from collections import Counter

from weir._sql.paths import Path

# With more errors than this for each row found, the work comes from elsewhere, such as a message broker.
MAX_ERRORS_PER_ROW = 10


class Supply:
    def __init__(self) -> None:
        # The statements that do not always find exactly one row, as a heartbeat does; by block and number.
        self._queries: set[tuple[Path, int]] = set()
        self._found = 0
        self._errors = 0
        self._unfailed = 0
        self._taken: Counter[Path] = Counter()
        self._may_have_rows: dict[Path, bool] = {}  # by block, as of its latest run

    @property
    def is_pass_empty(self) -> bool:
        """Reports whether the current pass of the handler's loop has no rows with which to try the step."""
        return self._is_source and not any(self._may_have_rows.values())

    @property
    def _is_source(self) -> bool:
        return bool(self._queries) and self._errors <= MAX_ERRORS_PER_ROW * self._found

    def note_block(self, path: Path, row_counts: list[int], is_in_other_task: bool) -> None:
        statements = {(path, number): rows for number, rows in enumerate(row_counts) if rows >= 0}
        self._queries.update(statement for statement, rows in statements.items() if rows != 1)
        found = max((rows for statement, rows in statements.items() if statement in self._queries), default=0)
        self._found += found
        self._unfailed += found
        self._may_have_rows[path] = bool(found) or (is_in_other_task and not self._queries.isdisjoint(statements))

    def note_error(self) -> None:
        if self._queries:
            self._errors += 1
            self._unfailed = max(self._unfailed - 1, 0)

    def take(self, path: Path, rows: int) -> int:
        """Each block has the whole supply, because one row may go through several."""
        if self._is_source:
            rows = max(min(rows, self._unfailed - self._taken[path]), 0)
            self._taken[path] += rows
        return rows
