"""Notices when a call that has failed succeeds. Writes cannot show that if some rows skip the call, or are given up.

This needs `sys.monitoring`, from Python 3.12 on. A trace function would slow the whole thread, and on older versions it
can reset the variables of closures.
"""

import inspect
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from types import CodeType, FrameType
from typing import Any
from weakref import WeakSet

from weir._calls import must_fence
from weir._shard import Shard
from weir._sql.paths import (
    Path, Point, any_bypassed, can_return_without, check_of, own_entries, own_packages, path_of, point_of,
)
from weir._sql.rows_per_call import arguments_of, has_empty_list
from weir._sql.sites import is_plumbing

_monitoring: Any = getattr(sys, "monitoring", None)
# The others are reserved for debuggers, coverage, profilers and optimizers.
_TOOL_IDS = (4, 3)
_AWAITABLE = inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR | inspect.CO_GENERATOR


class _Call:
    """A function with its nearest callers, and the shards that have not seen it return since their latest error."""

    def __init__(self, path: Path, is_library: bool, is_conclusive: bool) -> None:
        self.is_conclusive = is_conclusive  # the function cannot return without the step that has failed
        self.awaiting_this_call: WeakSet[Shard] = WeakSet()
        self.awaiting_any_call: WeakSet[Shard] = WeakSet()  # a retry may have a call site that no good row reaches
        self._callers = path[-2::-1]
        self._is_library = is_library

    def note_return(self, frame: FrameType) -> None:
        shard = must_fence.get()
        is_awaited = shard in self.awaiting_this_call if shard else bool(self.awaiting_any_call)
        if not is_awaited:
            return
        callers = list(zip(_callers_in_task(frame), self._callers))
        if self._is_library and any(ours.function is not theirs.function for ours, theirs in callers[:1]):
            return
        if not isinstance(shard, Shard):  # an unknown thread may work for any shard
            self.awaiting_any_call.clear()
            return
        self.awaiting_any_call.discard(shard)
        if all(ours == theirs for ours, theirs in callers) and not has_empty_list(arguments_of(frame)):
            self.awaiting_this_call.discard(shard)


_calls: dict[int, dict[Path, _Call]] = {}  # by the id of the code, whose hash is slow
_watched_code: list[CodeType] = []  # keeps those ids in use


class StepWatch:
    """Follows the latest failing call of one series of errors."""

    def __init__(self) -> None:
        self._call: _Call | None = None
        self._working: set[_Call] = set()  # these have returned during the series
        self._notes_success = False
        self._steps: set[Path] = set()
        self._is_message = False

    def note_error(self, shard: Shard, error: BaseException, steps: set[Path]) -> None:
        if self._call and shard not in self._call.awaiting_any_call:
            self._working.add(self._call)
        self._notes_success = any("note_success" in point.function.code.co_names for step in steps for point in step)
        self._steps = steps
        self._is_message = error.__traceback__ is None
        call = _watch(error, steps) if _monitoring else None
        if call:
            call.awaiting_this_call.add(shard)
            call.awaiting_any_call.add(shard)
        self._call = call

    def has_succeeded(self, shard: Shard) -> bool:
        """Covers the time since the latest error."""
        call = self._call
        has_returned = call is not None and call.is_conclusive and shard not in call.awaiting_this_call
        return has_returned and not self._notes_success

    def may_be_filtered(self, writes: list[Path]) -> bool:
        """Reports whether nothing shows that any of the rows without an error have tried the step."""
        is_working = self._call is not None and self._call.is_conclusive and self._call in self._working
        return not is_working and any_bypassed(writes, (check_of(step, self._is_message) for step in self._steps))

    def is_broken(self, shard: Shard) -> bool:
        """Reports whether the rows without an error have all bypassed the step, or its call of `note_success`."""
        call = self._call
        never_returns = call is not None and call not in self._working and shard in call.awaiting_any_call
        return never_returns or self._notes_success


def _watch(error: BaseException, steps: set[Path]) -> _Call | None:
    path = path_of(error)
    depth = _telling_depth(error, path)
    if depth is None or (tool := _tool()) is None:
        return None
    catcher_site = next((step[-len(path) - 1:-len(path)] for step in steps if step[-len(path):] == path), ())
    watched = catcher_site + path[:depth + 1]
    code = list(own_entries(error))[depth].tb_frame.f_code  # the path may hold an equal function of another module
    if id(code) not in _calls:
        _watched_code.append(code)
        _monitoring.set_local_events(tool, code, _monitoring.events.PY_RETURN)
    is_library = path[depth].function.package not in own_packages(path)
    call = _Call(watched, is_library, is_conclusive=is_library or not can_return_without(path[depth:]))
    return _calls.setdefault(id(code), {}).setdefault(watched, call)


def _telling_depth(error: BaseException, path: Path) -> int | None:
    """Chooses the application's innermost function, or the library's if the former can return without calling that."""
    own = own_packages(path)
    depths = [depth for depth, (function, _) in enumerate(path) if function.package in own]
    if not depths:
        return None
    outermost = next(own_entries(error))
    stopped_at = outermost.tb_frame.f_lasti  # a function that catches the error moves on, and not just to a `finally`
    first_failed = int(stopped_at != outermost.tb_lasti and not path[0].function.reraises_at(stopped_at))
    failed = [depth for depth in depths if depth >= first_failed and path[depth].function.can_return]
    innermost = depths[-1]
    if innermost + 1 < len(path) and (innermost not in failed or can_return_without(path[innermost:])):
        return innermost + 1
    return max(failed, default=None)


def _callers_in_task(frame: FrameType) -> Iterator[Point]:
    """Beyond a task or a pool's function, the stack differs from the traceback that a future passes on."""
    while caller := frame.f_back:
        is_task = frame.f_code.co_flags & inspect.CO_COROUTINE and not caller.f_code.co_flags & _AWAITABLE
        if is_task or caller.f_globals.get("__name__") == "concurrent.futures.thread":
            return
        if not is_plumbing(caller):
            yield point_of(caller, caller.f_lasti)
        frame = caller


def _on_return(code: CodeType, offset: int, result: object) -> None:
    for call in list(_calls.get(id(code), {}).values()):
        call.note_return(sys._getframe(1))


@cache
def _tool() -> int | None:
    for tool in _TOOL_IDS:
        with suppress(ValueError):  # another library has this id
            _monitoring.use_tool_id(tool, "weir")
            _monitoring.register_callback(tool, _monitoring.events.PY_RETURN, _on_return)
            return tool
    return None
