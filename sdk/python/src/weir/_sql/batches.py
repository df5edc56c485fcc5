"""Follows where a handler's batches begin, because all rows of a batch may share one error."""

from weir._sql.paths import Path, order


class Batches:
    """Starts in a batch that has failed, and whose search for rows was not followed."""

    def __init__(self) -> None:
        self.search: Path = ()  # the latest block that has found several rows before the step, or else the earliest
        self.has_failed = True  # the current batch
        self._has_found_several = False
        self._blocks: set[Path] = set()

    def note_block_before_step(self, path: Path, rows: int) -> None:
        if rows > 1 or (not self._has_found_several and order(path, self.search) <= 0):
            self.search = path
        self._has_found_several |= rows > 1
        if path == self.search:
            self.has_failed = False
            self._blocks.clear()

    def count_once(self, path: Path) -> int:
        """Returns 1 for a block's first run in a batch without an error."""
        is_first = path not in self._blocks
        self._blocks.add(path)
        return int(is_first and not self.has_failed)
