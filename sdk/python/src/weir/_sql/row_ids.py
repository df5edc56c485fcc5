"""Tells the retries of a few bad rows from the failures of many, by the ids in a handler's log messages.

An id may also be a customer's, which many rows share. So ids never end a shard's series of errors.
"""

import logging
import math
import re
from uuid import UUID

from weir._lease import now
from weir._shard import Shard, ownership_of

MAX_REMEMBERED, MAX_TEXT = 200, 200
# An id that recurs sooner is shared by the rows of a batch, as that of a customer or a server is.
MIN_RETRY_PAUSE = 0.1
_WORD = re.compile(r"\w+")
_HTTP_ERROR = re.compile(r"[45]\d\d")


class RowIds:
    """A message that also has the attempt's number makes each retry look like another row."""

    def __init__(self, shard: Shard) -> None:
        # By the line that logs them: the hash of its ids, or None once they have varied in any shard of the worker.
        self._constant_ids: dict[object, int | None] = ownership_of(shard).tenure.attachments.setdefault(RowIds, {})
        self._first_seen: dict[int, float] = {}  # by the hash of a message's ids
        self._last_seen: dict[int, float] = {}
        self.is_latest_a_retry = False

    @staticmethod
    def of(shard: Shard) -> "RowIds":
        attachments = ownership_of(shard).attachments
        ids: RowIds = attachments.get(RowIds) or attachments.setdefault(RowIds, RowIds(shard))
        return ids

    def note_failure(self, record: logging.LogRecord) -> None:
        ids = _ids_in(record)
        key = hash(ids)
        line = (record.pathname, record.lineno)
        has_varied = self._constant_ids.setdefault(line, key) != key  # unlike those of "S3 is down"
        if has_varied:
            self._constant_ids[line] = None
        names_row = bool(ids) and now() - self._last_seen.get(key, -math.inf) >= MIN_RETRY_PAUSE
        self.is_latest_a_retry = names_row and has_varied and key in self._first_seen
        if len(self._first_seen) >= MAX_REMEMBERED:
            self._first_seen = dict(list(self._first_seen.copy().items())[MAX_REMEMBERED // 2:])
            self._last_seen = {}
        self._first_seen.setdefault(key, now())
        self._last_seen[key] = now()

    def new_rows(self, since: float) -> int:
        """Counts the rows that have failed for the first time."""
        return sum(time >= since for time in self._first_seen.copy().values())


def _ids_in(record: logging.LogRecord) -> tuple[str, ...]:
    """Returns the words with a digit. Formatting values of other types could raise, or run queries."""
    values = record.args if record.args and isinstance(record.args, tuple) else (record.msg,)
    texts = (str(value)[:MAX_TEXT] for value in values if _is_plain(value))
    words = (word for text in texts for word in _WORD.findall(text))
    return tuple(word for word in words if any(map(str.isdigit, word)) and not _HTTP_ERROR.fullmatch(word))


def _is_plain(value: object) -> bool:
    return type(value) is str or isinstance(value, UUID) or (type(value) is int and value.bit_length() <= 128)
