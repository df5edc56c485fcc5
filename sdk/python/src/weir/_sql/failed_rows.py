"""Follows each task after its error, because its next blocks may only record that error, or give the row up."""

from typing import NamedTuple
from weakref import WeakKeyDictionary

from weir._sql.background import current_task_or_thread
from weir._sql.paths import Path, excludes_failed_row, order


class _FailedRow(NamedTuple):
    """Omits the error, which would keep its task alive."""

    raised_at: Path
    logged_at: Path
    blocks: set[Path]


class FailedRows:
    def __init__(self) -> None:
        self._by_task: WeakKeyDictionary[object, _FailedRow] = WeakKeyDictionary()

    def add(self, raised_at: Path, logged_at: Path) -> None:
        self._by_task[current_task_or_thread()] = _FailedRow(raised_at, logged_at, set())

    def note_block(self, path: Path) -> bool:
        """Reports whether the block may still belong to its task's failed row."""
        task = current_task_or_thread()
        row = self._by_task.get(task)
        if not row:
            return False
        is_next_row = path in row.blocks or order(path, row.raised_at) < 0
        if excludes_failed_row(path, row.raised_at, row.logged_at) or (row.blocks and is_next_row):
            del self._by_task[task]
            return False
        row.blocks.add(path)
        return True
