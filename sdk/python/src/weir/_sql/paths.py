"""Compares where an error was raised with where a write came from. Only a row without that error gets further."""

from collections.abc import Collection, Iterable, Iterator
from types import FrameType, TracebackType
from typing import NamedTuple

from weir._sql.control_flow import STANDARD_LIBRARY, Function, Position, function_of
from weir._sql.sites import is_plumbing, own_frames


class Point(NamedTuple):
    """A call in progress."""

    function: Function
    position: Position


# The application's calls, from the outermost inward.
Path = tuple[Point, ...]


def current_path() -> Path:
    return tuple(point_of(frame, frame.f_lasti) for frame in own_frames())[::-1]


def path_of(error: BaseException) -> Path:
    """Begins in the function that has caught the error."""
    return tuple(point_of(entry.tb_frame, entry.tb_lasti) for entry in own_entries(error))


def whole_path_of(error: BaseException) -> Path:
    """Adds the current callers. The traceback of a future's error is in another task, and follows them all."""
    passed = [entry.tb_frame for entry in own_entries(error)]
    for depth, frame in enumerate(reversed(list(own_frames()))):
        if frame in passed:
            return current_path()[:depth] + path_of(error)[passed.index(frame):]
    return current_path() + path_of(error)


def order(path: Path, failure: Path) -> int:
    """Returns 1 if a path leads past a failure, -1 if it ends before, and 0 if it leads to the same call or another."""
    ours, theirs = after_common_calls(path, failure)
    if not ours or not theirs or ours[0].function is not theirs[0].function:
        return 0
    return 1 if ours[0].position > theirs[0].position else -1


def order_in_task(path: Path, traceback: Path) -> int:
    """Is `order` for an error that a future has passed on, whose task begins anywhere in its traceback."""
    return next(filter(None, (order(path, traceback[start:]) for start in range(len(traceback)))), 0)


def excludes_failed_row(path: Path, raised_at: Path, logged_at: Path) -> bool:
    """Recognizes a path past the failing call that precedes the `except` clause, or that the clause cannot reach."""
    if order(path, raised_at) <= 0 or not (place := order(path, logged_at)):
        return False
    ours, step = after_common_calls(path, raised_at)
    clause = after_common_calls(path, logged_at)[1][0]
    is_caught_there = clause.function is step[0].function and clause != step[0]
    if place < 0 or not is_caught_there:
        return place < 0
    return not clause.function.can_reach(clause.position, ours[0].position, without=step[0].position)


def passes(path: Path, failure: Path, except_line: int) -> bool:
    """Ignores what follows the `try` statement, because a row that has failed gets there too."""
    if order(path, failure) <= 0:
        return False
    return _from(path, failure)[0].position[0] < max(except_line, failure[0].position[0] + 1)


def may_bypass(path: Path, failure: Path) -> bool:
    """Reports whether a row can take a path without making the call that fails, as one that is given up does.

    The branches of libraries do not count. An installed package belongs to the application if the path is in it too.
    """
    own = {"", *(point.function.package for point in path)} - {STANDARD_LIBRARY}
    for start, point in enumerate(failure):  # as in order_in_task
        if point.function.package not in own or not _from(path, (point,)):
            continue
        ours, theirs = after_common_calls(path, failure[start:])
        if not ours or not theirs:  # as when a session is flushed after the function that has failed
            return _can_skip_any(theirs, own)
        if ours[0].function is theirs[0].function:
            return ours[0].function.can_skip(theirs[0].position, via=ours[0].position) or _can_skip_any(theirs[1:], own)
    return bool(failure)


def own_packages(traceback: Path) -> set[str]:
    """An installed package belongs to the application if a traceback begins in it, apart from the standard library."""
    packages = [function.package for function, _ in traceback if function.package != STANDARD_LIBRARY]
    return {"", *packages[:1]}


def was_in_loop(error: BaseException) -> bool:
    """Reports whether an error has passed through a function of the application that has a loop."""
    path = path_of(error)
    own = own_packages(path)
    return any(function.has_loop for function, _ in path if function.package in own)


def can_return_without(failure: Path) -> bool:
    """Reports whether the application's outermost function need not make the call that fails."""
    return _can_skip_any(failure, own_packages(failure))


def can_fail_again(raised_at: Path, handled_at: Path, before: Path) -> bool:
    """Reports whether a loop leads from an error back to its step without another call. Other tasks always may."""
    ours, theirs = after_common_calls(handled_at, before)
    if not before or (theirs and not order(handled_at, before)):
        return True
    if not theirs:  # that call has led to the error
        ours = handled_at[len(before):]
    outermost = len(handled_at) - len(ours)
    for depth, (handler, step) in enumerate(zip(ours, raised_at[outermost:])):
        without = theirs[0].position if theirs and not depth else ()
        if handler.function is step.function and step.function.loops_back(handler.position, step.position, without):
            return True
    return False


def shares_loop(path: Path, step: Path, after: Path) -> bool:
    """Reports whether a block is in the step's loop over the rows, which follows another block."""
    return order(path, after) > 0 and can_fail_again(step, path, after) and can_fail_again(path, step, after)


def check_of(failure: Path, is_message: bool) -> Path:
    """Good rows skip a `raise` or an error message too, but they evaluate its condition."""
    depth = max((i for i, point in enumerate(failure) if point.function.package != STANDARD_LIBRARY), default=None)
    if depth is None:
        return failure
    function, position = failure[depth]
    if not is_message and not function.raises_at(position):
        return failure
    return (*failure[:depth], Point(function, function.test_before(position)))


def is_other_branch(path: Path, failure: Path, check: Path) -> bool:
    """Recognizes a path that the condition of a failure chooses instead of it."""
    ours, theirs = after_common_calls(path, check)
    if order(path, check) <= 0 or len(theirs) != 1 or check == failure:
        return False
    return not theirs[0].function.can_reach(ours[0].position, failure[len(check) - 1].position, theirs[0].position)


def any_bypassed(paths: Collection[Path], failures: Iterable[Path]) -> bool:
    return any(all(may_bypass(path, failure) for path in paths) for failure in failures)


def has_returned_at(frame: FrameType, line: int) -> bool:
    return frame.f_lineno == line and function_of(frame.f_code).returns_at(frame.f_lasti)


def own_entries(error: BaseException) -> Iterator[TracebackType]:
    entry = error.__traceback__
    while entry:
        if not is_plumbing(entry.tb_frame):
            yield entry
        entry = entry.tb_next


def _can_skip_any(calls: Path, packages: set[str]) -> bool:
    return any(function.can_skip(position) for function, position in calls if function.package in packages)


def after_common_calls(path: Path, failure: Path) -> tuple[Path, Path]:
    path = _from(path, failure)
    common = next((i for i, (ours, theirs) in enumerate(zip(path, failure)) if ours != theirs), len(path))
    return path[common:], failure[common:]


def _from(path: Path, failure: Path) -> Path:
    starts = (i for i, point in enumerate(path) if failure and point.function == failure[0].function)
    return path[next(starts, len(path)):]


def point_of(frame: FrameType, offset: int) -> Point:
    function = function_of(frame.f_code)
    return Point(function, function.position_of(offset))
