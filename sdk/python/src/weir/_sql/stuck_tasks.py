"""Warns of a task that has not returned to its polling loop, while its shard makes no progress.

A task may wait for a message for hours. But a loop with a block and a `sleep` gets its work from that block, and is
idle only while it sleeps.
"""

import asyncio
import sys
from collections.abc import Hashable
from contextvars import Context
from types import CodeType
from typing import Any
from weakref import WeakSet, ref

from weir import _silence
from weir._calls import awaiting_frames
from weir._lease import now
from weir._shard import ERRORS_CAUGHT, Shard, ownership_of
from weir._sql.background import current_task_or_thread
from weir._sql.paths import Path, current_path, follows_poll, own_packages, point_of
from weir._sql.sites import code_of, describe_site, is_plumbing

REVIEW_EVERY = 5.0
# Python 3.10 sets a suspended coroutine back by one instruction, in order to repeat that.
_REWOUND = 2 if sys.version_info < (3, 11) else 0
# These either wait for work, or have a timeout.
_DELIBERATE_WAITS = set(map(code_of, (
    asyncio.wait_for, asyncio.Event.wait, asyncio.Queue.get, asyncio.Condition.wait, asyncio.Condition.wait_for,
)))


def note_block(shard: Shard, site: Hashable) -> None:
    ownership = ownership_of(shard)
    task = current_task_or_thread()
    if not isinstance(task, asyncio.Task) or ownership.tenure.progress_deadline:
        return
    watch: _Watch | None = ownership.attachments.get(_Watch)
    if not watch:
        watch = _Watch(shard)
        ownership.attachments[_Watch] = watch
    watch.add(task, site)


class _Watch:
    """Reads the stacks of a shard's tasks from their own event loop, so that they cannot change meanwhile."""

    def __init__(self, shard: Shard) -> None:
        self._shard = ref(shard)
        self._loop = asyncio.get_running_loop()
        self._tasks: WeakSet[asyncio.Task[Any]] = WeakSet()
        self._blocks: dict[Hashable, Path] = {}
        self._review_later()

    def add(self, task: "asyncio.Task[Any]", site: Hashable) -> None:
        if task.get_loop() is not self._loop:
            return
        self._tasks.add(task)
        if site not in self._blocks:
            self._blocks[site] = current_path()

    def _review_later(self) -> None:
        self._loop.call_later(REVIEW_EVERY, self._review, context=Context())

    def _review(self) -> None:
        shard = self._shard()
        if not shard or ownership_of(shard).calls.closed:
            return
        self._review_later()
        ownership = ownership_of(shard)
        since = ownership.progressed_at or now()
        is_silent = now() - since >= _silence.MAX_SILENCE
        if is_silent and (place := next(filter(None, map(self._stuck_at, self._tasks)), "")):
            detail = f"a task may hang at {place}, because it has stopped polling; {_silence.REMEDY}"
            ownership.set_stall(_Watch, ERRORS_CAUGHT, detail, since)
        else:
            ownership.clear_stall(_Watch)

    def _stuck_at(self, task: "asyncio.Task[Any]") -> str:
        """Returns the application's innermost line, or nothing if the task may be idle."""
        path = waiting_path(task)
        if not path or not any(follows_poll(path, block) for block in self._blocks.values()):
            return ""
        function, position = path[-1]
        return describe_site(((function.code.co_filename, position[0]),))


def waiting_path(task: "asyncio.Task[Any]") -> Path | None:
    """Returns a suspended task's calls up to the application's innermost, or None if that waits on purpose."""
    frames = list(awaiting_frames(task))
    points = {frame: point_of(frame, frame.f_lasti + _REWOUND) for frame in frames if not is_plumbing(frame)}
    packages = own_packages(tuple(points.values()))
    own = [frame for frame, point in points.items() if point.function.package in packages]
    depth = frames.index(own[-1]) + 1 if own else 0
    if depth < len(frames) and _is_deliberate_wait(frames[depth].f_code):
        return None
    return tuple(points[frame] for frame in frames[:depth] if frame in points)


def _is_deliberate_wait(code: CodeType) -> bool:
    return code.co_name == "sleep" or code in _DELIBERATE_WAITS  # AnyIO has a `sleep` too
