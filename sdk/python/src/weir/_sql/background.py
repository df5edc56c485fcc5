"""Reports a poll, task or thread of a handler that an error has ended. Unless the handler waits for it, that is silent.

The shard is stalled until it does other work, and then has a warning until the lost work resumes.
"""

import asyncio
import threading
from collections.abc import Hashable
from contextlib import suppress
from functools import cache
from typing import Any
from weakref import WeakKeyDictionary, ref

from weir._errors import describe
from weir._lease import now
from weir._shard import BACKGROUND_ENDED, ERRORS_CAUGHT, Shard, own_ended_poll, ownership_of
from weir._sql.optional import is_optional

# How long a handler has to end, or to resume the work.
ENDED_STALL = 30.0
_ENDED_POLLS = "ended polls"
_ONLY_LOGGED = "_weir_only_logged"

# For each task and thread, the shard and the site of its latest block. A shard can refer to its thread through a
# traceback, so a strong reference would keep both alive.
_latest_blocks: WeakKeyDictionary[Any, tuple[ref[Shard], Hashable]] = WeakKeyDictionary()


def note_poll(shard: Shard, work: Hashable) -> None:
    """Replaces only one failed poll of the same work, because a handler may run several."""
    ownership = ownership_of(shard)
    with suppress(KeyError, IndexError):
        ownership.clear_stall(ownership.attachments[_ENDED_POLLS, work].pop())


def note_failed_poll(shard: Shard, work: Hashable, error: Exception) -> None:
    source = object()
    own_ended_poll.set(source)
    ownership_of(shard).attachments.setdefault((_ENDED_POLLS, work), []).append(source)
    _report(shard, source, "a poll", error, now())
    _latest_blocks.pop(current_task_or_thread(), None)  # or its end would be reported again


def note_block(shard: Shard, site: Hashable) -> None:
    """Follows the current task or thread, which replaces any that has died after a block at this site."""
    ownership = ownership_of(shard)
    source = (BACKGROUND_ENDED, site)
    ownership.attachments.pop(source, None)
    ownership.clear_stall(source)
    task = _current_task()
    if task is None:
        _watch_threads()
    elif task not in _latest_blocks:
        task.remove_done_callback(_on_task_done)  # from before a failed poll
        task.add_done_callback(_on_task_done)
    _latest_blocks[task or threading.current_thread()] = (ref(shard), source)


def note_logged(error: BaseException) -> None:
    """A callback that logs the error of a task retrieves it, but the handler does not learn of it."""
    if asyncio._get_running_loop() and not _current_task():
        vars(error)[_ONLY_LOGGED] = True


def current_task_or_thread() -> "asyncio.Task[Any] | threading.Thread":
    return _current_task() or threading.current_thread()


def _current_task() -> "asyncio.Task[Any] | None":
    loop = asyncio._get_running_loop()
    return asyncio.current_task(loop) if loop else None


def _has_failed_unnoticed(task: Any) -> bool:
    """Reads private attributes, because `exception()` would itself count as retrieving the error."""
    return bool(task._log_traceback) or hasattr(task._exception, _ONLY_LOGGED)


def _on_task_done(task: Any) -> None:
    latest = _latest_blocks.pop(task, None)
    if latest and _has_failed_unnoticed(task) and (shard := latest[0]()):
        source = latest[1]
        ownership_of(shard).attachments[source] = task
        task.get_loop().call_later(ENDED_STALL, _review_task, shard, source, id(task), now())


def _review_task(shard: Shard, source: Hashable, task_id: int, ended_at: float) -> None:
    attachments = ownership_of(shard).attachments
    task = attachments.get(source)
    if task is not None and id(task) == task_id:
        attachments.pop(source, None)
        if _has_failed_unnoticed(task):
            _report(shard, source, "a task", task._exception, ended_at)


@cache
def _watch_threads() -> None:
    original = threading.excepthook

    def on_error(args: Any) -> None:
        latest = _latest_blocks.pop(threading.current_thread(), None)
        if latest and isinstance(args.exc_value, Exception) and (shard := latest[0]()):
            _report(shard, latest[1], "a thread", args.exc_value, now())
        original(args)

    threading.excepthook = on_error


def _report(shard: Shard, source: Hashable, kind: str, error: BaseException, ended_at: float) -> None:
    if is_optional(error):
        return
    ownership = ownership_of(shard)
    detail = f"{kind} has ended with this error, and was not started again: {describe(error)}"
    ownership.set_stall(source, ERRORS_CAUGHT, detail, ended_at, ENDED_STALL)
    if (ownership.progressed_at or 0) <= ended_at:
        ownership.set_stall(BACKGROUND_ENDED, "HANDLER_STUCK", detail, ended_at, ENDED_STALL)
