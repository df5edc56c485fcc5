"""Reports a poll, task or thread of a handler that an error has ended. Unless the handler waits for it, that is silent.

The shard is stalled until it does other work, and then has a warning until the lost work resumes.
"""

import asyncio
import threading
from collections.abc import Hashable
from contextlib import suppress
from functools import cache
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary, ref

from weir._errors import describe
from weir._lease import now
from weir._shard import BACKGROUND_ENDED, ERRORS_CAUGHT, Shard, own_ended_poll, ownership_of
from weir._sql.optional import is_optional
from weir._sql.paths import was_in_loop

# How long a handler has to end, or to resume the work.
ENDED_STALL = 30.0
_ENDED_POLLS = "ended polls"
_ONLY_LOGGED = "_weir_only_logged"
_FIRST_END = "when the first unreplaced task or thread has ended"


class _LatestBlock(NamedTuple):
    """A shard can refer to its thread through a traceback, so a strong reference would keep both alive."""

    shard: ref[Shard]
    source: Hashable
    first_seen: float  # of the task or thread
    has_block: bool

    def is_lost_work(self, error: BaseException) -> bool:
        """Without a block or a loop, it was probably meant to run once, as to send a notification."""
        return self.has_block or was_in_loop(error)


_latest_blocks: WeakKeyDictionary[Any, _LatestBlock] = WeakKeyDictionary()


def note_poll(shard: Shard, work: Hashable) -> None:
    """Replaces only one failed poll of the same work, because a handler may run several."""
    with suppress(KeyError, IndexError):
        clear(shard, ownership_of(shard).attachments[_ENDED_POLLS, work].pop())


def note_failed_poll(shard: Shard, work: Hashable, error: Exception) -> None:
    source = object()
    own_ended_poll.set(source)
    ownership_of(shard).attachments.setdefault((_ENDED_POLLS, work), []).append(source)
    _report(shard, source, "a poll", error, now())
    _latest_blocks.pop(current_task_or_thread(), None)  # or its end would be reported again


def note_block(shard: Shard, site: Hashable) -> None:
    _follow(shard, current_task_or_thread(), site, has_block=True)


def note_spawn(shard: Shard, spawned: Any, work: Hashable) -> None:
    """Takes a thread, a task, or the future of `run_in_executor`."""
    _follow(shard, spawned, work, has_block=spawned in _latest_blocks)  # as an eager task may


def _follow(shard: Shard, caller: Any, site: Hashable, has_block: bool) -> None:
    """Follows a task or thread, which replaces any that has died after a block at this site, or in this function.

    Once a death is reported, only a newer one does. The other consumers of a queue may be about to die there too.
    """
    ownership = ownership_of(shard)
    source = (BACKGROUND_ENDED, site)
    latest = _latest_blocks.get(caller)
    first_seen = latest.first_seen if latest else now()
    ownership.attachments.pop(source, None)
    ended_at = ownership.attachments.get((_FIRST_END, source))
    if ended_at is not None and not first_seen < ended_at <= now() - ENDED_STALL:
        clear(shard, source)
    if isinstance(caller, threading.Thread):
        _watch_threads()
    elif not latest:
        caller.remove_done_callback(_on_task_done)  # from before a failed poll
        caller.add_done_callback(_on_task_done)
    _latest_blocks[caller] = _LatestBlock(ref(shard), source, first_seen, has_block)


def note_logged(error: BaseException) -> None:
    """A callback that logs the error of a task retrieves it, but the handler does not learn of it."""
    if asyncio._get_running_loop() and not _current_task():
        vars(error)[_ONLY_LOGGED] = True


def current_task_or_thread() -> "asyncio.Task[Any] | threading.Thread":
    return _current_task() or threading.current_thread()


def _current_task() -> "asyncio.Task[Any] | None":
    loop = asyncio._get_running_loop()
    return asyncio.current_task(loop) if loop else None


def has_failed_unnoticed(task: Any) -> bool:
    """Reads private attributes, because `exception()` would itself count as retrieving the error."""
    return bool(task._log_traceback) or hasattr(task._exception, _ONLY_LOGGED)


def _was_cancelled_by_accident(task: Any) -> bool:
    """A task also ends if it awaits something that was cancelled. Python 3.10 does not count the calls of `cancel`."""
    return bool(task.cancelled() and hasattr(task, "cancelling") and not task.cancelling())


def _unnoticed_error(task: Any) -> BaseException | None:
    """Only the first reader of a cancellation gets the traceback from inside the task."""
    try:
        if task.cancelled():
            task.result()
    except asyncio.CancelledError as error:
        return error if was_in_loop(error) else None
    return task._exception if has_failed_unnoticed(task) else None


def _on_task_done(task: Any) -> None:
    latest = _latest_blocks.pop(task, None)
    if not latest or not (shard := latest.shard()):
        return
    if _was_cancelled_by_accident(task) or (has_failed_unnoticed(task) and latest.is_lost_work(task._exception)):
        source = latest.source
        ownership_of(shard).attachments[source] = task
        task.get_loop().call_later(ENDED_STALL, _review_task, shard, source, id(task), now())


def _review_task(shard: Shard, source: Hashable, task_id: int, ended_at: float) -> None:
    attachments = ownership_of(shard).attachments
    task = attachments.get(source)
    if task is not None and id(task) == task_id:
        attachments.pop(source, None)
        if (error := _unnoticed_error(task)) is not None:
            _report(shard, source, "a task", error, ended_at)


@cache
def _watch_threads() -> None:
    original = threading.excepthook

    def on_error(args: Any) -> None:
        latest = _latest_blocks.pop(threading.current_thread(), None)
        error = args.exc_value
        is_clean_exit = isinstance(error, SystemExit) and not error.code
        if latest and not is_clean_exit and latest.is_lost_work(error) and (shard := latest.shard()):
            _report(shard, latest.source, "a thread", error, now())
        original(args)

    threading.excepthook = on_error


def clear(shard: Shard, source: Hashable) -> None:
    ownership = ownership_of(shard)
    ownership.attachments.pop((_FIRST_END, source), None)
    ownership.clear_stall(source)


def warn_of_end(shard: Shard, source: Hashable, kind: str, error: BaseException, ended_at: float) -> None:
    ownership = ownership_of(shard)
    since = ownership.attachments.setdefault((_FIRST_END, source), ended_at)
    ownership.set_stall(source, ERRORS_CAUGHT, _describe_end(kind, error), since, ENDED_STALL)


def _report(shard: Shard, source: Hashable, kind: str, error: BaseException, ended_at: float) -> None:
    if is_optional(error):
        return
    ownership = ownership_of(shard)
    warn_of_end(shard, source, kind, error, ended_at)
    if (ownership.progressed_at or 0) <= ended_at:
        ownership.set_stall(BACKGROUND_ENDED, "HANDLER_STUCK", _describe_end(kind, error), ended_at, ENDED_STALL)


def _describe_end(kind: str, error: BaseException) -> str:
    return f"{kind} has ended with this error, and was not started again: {describe(error)}"
