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

from weir._calls import must_fence
from weir._errors import describe
from weir._lease import now
from weir._shard import BACKGROUND_ENDED, ERRORS_CAUGHT, Shard, own_ended_poll, ownership_of
from weir._sql import spawns
from weir._sql.optional import in_optional_step, is_optional
from weir._sql.paths import own_packages, path_of
from weir._sql.sites import code_of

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
        path = path_of(error)
        own = own_packages(path)
        return self.has_block or any(function.has_loop for function, _ in path if function.package in own)


_latest_blocks: WeakKeyDictionary[Any, _LatestBlock] = WeakKeyDictionary()


def note_poll(shard: Shard, work: Hashable) -> None:
    """Replaces only one failed poll of the same work, because a handler may run several."""
    with suppress(KeyError, IndexError):
        _clear(shard, ownership_of(shard).attachments[_ENDED_POLLS, work].pop())


def note_failed_poll(shard: Shard, work: Hashable, error: Exception) -> None:
    source = object()
    own_ended_poll.set(source)
    ownership_of(shard).attachments.setdefault((_ENDED_POLLS, work), []).append(source)
    _report(shard, source, "a poll", error, now())
    _latest_blocks.pop(current_task_or_thread(), None)  # or its end would be reported again


def note_block(shard: Shard, site: Hashable) -> None:
    _follow(shard, current_task_or_thread(), site, has_block=True)


def follow_spawns() -> None:
    """A bug of a new release often ends a consumer at its first row, before it has used any block."""
    spawns.follow_threads(_note_spawn)
    spawns.follow_tasks(_note_spawn)


def _note_spawn(spawned: Any) -> None:
    if isinstance(shard := must_fence.get(), Shard) and not in_optional_step.get():
        is_thread = isinstance(spawned, threading.Thread)
        work = code_of(getattr(spawned, "_target", None) or type(spawned).run) if is_thread else _code_of_task(spawned)
        _follow(shard, spawned, work, has_block=spawned in _latest_blocks)  # as an eager task may


def _code_of_task(task: Any) -> Hashable:
    return getattr(task.get_coro(), "cr_code", None)  # an eager task that has ended has none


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
        _clear(shard, source)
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


def _has_failed_unnoticed(task: Any) -> bool:
    """Reads private attributes, because `exception()` would itself count as retrieving the error."""
    return bool(task._log_traceback) or hasattr(task._exception, _ONLY_LOGGED)


def _on_task_done(task: Any) -> None:
    latest = _latest_blocks.pop(task, None)
    if latest and _has_failed_unnoticed(task) and latest.is_lost_work(task._exception) and (shard := latest.shard()):
        source = latest.source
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
        error = args.exc_value
        if latest and isinstance(error, Exception) and latest.is_lost_work(error) and (shard := latest.shard()):
            _report(shard, latest.source, "a thread", error, now())
        original(args)

    threading.excepthook = on_error


def _clear(shard: Shard, source: Hashable) -> None:
    ownership = ownership_of(shard)
    ownership.attachments.pop((_FIRST_END, source), None)
    ownership.clear_stall(source)


def _report(shard: Shard, source: Hashable, kind: str, error: BaseException, ended_at: float) -> None:
    if is_optional(error):
        return
    ownership = ownership_of(shard)
    detail = f"{kind} has ended with this error, and was not started again: {describe(error)}"
    since = ownership.attachments.setdefault((_FIRST_END, source), ended_at)
    ownership.set_stall(source, ERRORS_CAUGHT, detail, since, ENDED_STALL)
    if (ownership.progressed_at or 0) <= ended_at:
        ownership.set_stall(BACKGROUND_ENDED, "HANDLER_STUCK", detail, ended_at, ENDED_STALL)
