"""Counts the errors of a handler's tasks that nothing reads.

asyncio logs such an error only when the task is freed. After a timeout, that takes a garbage collection.
"""

import asyncio
from collections.abc import Hashable
from functools import partial
from typing import Any

from weir._shard import Shard
from weir._sql import background
from weir._sql.failing import Attempt
from weir._sql.optional import is_optional

# How long the handler has to read an error.
READ_WITHIN = 1.0


def follow(shard: Shard, task: "asyncio.Future[Any]", work: Hashable) -> None:
    """Also takes the future of `run_in_executor`."""
    background.note_spawn(shard, task, work)
    task.add_done_callback(partial(_note_end, Attempt(shard, "a task", work)))


def _note_end(attempt: Attempt, task: Any) -> None:
    if task.cancelled():
        return
    if task._exception is None:
        attempt.succeeded()
    else:
        task.get_loop().call_later(READ_WITHIN, _count_if_unread, attempt, task)


def _count_if_unread(attempt: Attempt, task: Any) -> None:
    if background.has_failed_unnoticed(task) and not is_optional(task._exception):
        attempt.doubted(task._exception)
