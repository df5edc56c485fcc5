"""Compares where an error was raised with where a write came from. Only a row without that error gets further."""

import dis
from collections.abc import Iterable, Iterator
from functools import lru_cache
from types import CodeType, FrameType, TracebackType
from typing import NamedTuple

from weir._sql.sites import is_plumbing, own_frames


class Point(NamedTuple):
    """A call in progress. Of two calls in one line, the one that runs first ends in an earlier column."""

    function: tuple[str, int]
    position: tuple[int, int]


# The application's calls, from the outermost inward.
Path = tuple[Point, ...]


def current_path() -> Path:
    return tuple(_point(frame, frame.f_lineno, frame.f_lasti) for frame in own_frames())[::-1]


def path_of(error: BaseException) -> Path:
    """Begins in the function that has caught the error."""
    return tuple(_point(entry.tb_frame, entry.tb_lineno, entry.tb_lasti) for entry in own_entries(error))


def whole_path_of(error: BaseException) -> Path:
    """Adds the current callers. The traceback of a future's error is in another task, so the current path stands in."""
    passed = [entry.tb_frame for entry in own_entries(error)]
    for depth, frame in enumerate(reversed(list(own_frames()))):
        if frame in passed:
            return current_path()[:depth] + path_of(error)[passed.index(frame):]
    return current_path()


def order(path: Path, failure: Path) -> int:
    """Returns 1 if a path leads past a failure, -1 if it ends before, and 0 if it leads to the same call or another."""
    for ours, theirs in zip(_from(path, failure), failure):
        if ours.function != theirs.function:
            break
        if ours.position != theirs.position:
            return 1 if ours.position > theirs.position else -1
    return 0


def order_in_task(path: Path, traceback: Path) -> int:
    """Is `order` for an error that a future has passed on, whose task begins anywhere in its traceback."""
    return next(filter(None, (order(path, traceback[start:]) for start in range(len(traceback)))), 0)


def any_passes(paths: Iterable[Path], failure: Path, except_line: int) -> bool:
    """Ignores what follows the `try` statement, because a row that has failed gets there too."""
    passing = (_from(path, failure)[0] for path in paths if order(path, failure) > 0)
    return any(point.position[0] < max(except_line, failure[0].position[0] + 1) for point in passing)


def has_returned_at(frame: FrameType, line: int) -> bool:
    return frame.f_lineno == line and dis.opname[frame.f_code.co_code[frame.f_lasti]].startswith("RETURN_")


def own_entries(error: BaseException) -> Iterator[TracebackType]:
    entry = error.__traceback__
    while entry:
        if not is_plumbing(entry.tb_frame):
            yield entry
        entry = entry.tb_next


def _from(path: Path, failure: Path) -> Path:
    starts = (i for i, point in enumerate(path) if failure and point.function == failure[0].function)
    return path[next(starts, len(path)):]


def _point(frame: FrameType, line: int | None, instruction: int) -> Point:
    code = frame.f_code
    columns = _end_columns(code)
    column = columns[instruction // 2] if columns else instruction
    return Point((code.co_filename, code.co_firstlineno), (line or 0, column))


@lru_cache(maxsize=256)
def _end_columns(code: CodeType) -> list[int]:
    """From Python 3.11 on, the instruction of a call changes as it is optimized. Earlier versions have no columns."""
    positions: Iterable[tuple[int | None, ...]] = getattr(code, "co_positions", list)()
    return [(end or 0) if first == last else 0 for first, last, _, end in positions]
