"""Tells the retries of a few bad rows from the failures of many, by the ids in a handler's log messages."""

import logging
import re
from collections.abc import Hashable
from uuid import UUID

from weir._shard import Shard, ownership_of

MAX_REMEMBERED, MAX_TEXT = 1000, 200
_WORD = re.compile(r"\w+")
_HTTP_ERROR = re.compile(r"[45]\d\d")


class RowIds:
    """A message that also has the attempt's number makes each retry look like another row."""

    def __init__(self) -> None:
        self._seen: set[int] = set()
        self.note_success()

    @staticmethod
    def of(shard: Shard) -> "RowIds":
        attachments = ownership_of(shard).attachments
        ids: RowIds = attachments.get(RowIds) or attachments.setdefault(RowIds, RowIds())
        return ids

    def note_success(self) -> None:
        self.new_rows = 0  # have failed for the first time
        self._lacks_ids = False
        self._passes: dict[Hashable, float] = {}  # by block, as in balance.py

    def note_failure(self, record: logging.LogRecord) -> None:
        ids = _ids_in(record)
        if not ids:
            self._lacks_ids = True
        elif hash(ids) not in self._seen:
            if len(self._seen) >= MAX_REMEMBERED:
                self._seen.clear()
            self._seen.add(hash(ids))
            self.new_rows += 1

    def add_passes(self, rows: float, block: Hashable) -> None:
        self._passes[block] = self._passes.get(block, 0) + rows

    @property
    def shows_good_rows(self) -> bool:
        """However often a row fails, it is given up only once."""
        return not self._lacks_ids and max(self._passes.copy().values(), default=0) > self.new_rows


def _ids_in(record: logging.LogRecord) -> tuple[str, ...]:
    """Returns the words with a digit. Formatting values of other types could raise, or run queries."""
    values = record.args if record.args and isinstance(record.args, tuple) else (record.msg,)
    texts = (str(value)[:MAX_TEXT] for value in values if _is_plain(value))
    words = (word for text in texts for word in _WORD.findall(text))
    return tuple(word for word in words if any(map(str.isdigit, word)) and not _HTTP_ERROR.fullmatch(word))


def _is_plain(value: object) -> bool:
    return type(value) is str or isinstance(value, UUID) or (type(value) is int and value.bit_length() <= 128)
