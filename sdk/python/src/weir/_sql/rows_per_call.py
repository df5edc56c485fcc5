"""Estimates how many rows one error has failed. Each may be recorded or given up later, without another error."""

import sys
from collections.abc import Iterable
from types import FrameType

from weir._sql.control_flow import STANDARD_LIBRARY, function_of
from weir._sql.paths import Path, can_fail_again, own_entries
from weir._sql.sites import own_frames

WHOLE_BATCH = sys.maxsize
# A shorter tuple is more likely a row than a result of `itertools.batched`.
SHORTEST_TUPLE = 5


def rows_per_call_of(chunk: int, raised_at: Path, handled_at: Path, search: Path) -> int:
    """Unless a loop lies between the search for rows and the handling of the error, they all share that error."""
    return chunk if can_fail_again(raised_at, handled_at, before=search) else WHOLE_BATCH


def calls_of(rows: int, rows_per_call: int) -> float:
    """Returns how many calls of the step the rows of one batch need."""
    return max(rows / rows_per_call, 1) if rows > 0 else 0


def chunk_size(error: BaseException) -> int:
    """Returns the length of the longest list that the failed call was given, such as a chunk of a batch."""
    running = list(own_frames())
    frames = (entry.tb_frame for entry in own_entries(error) if entry.tb_frame not in running)
    called = next((frame for frame in frames if function_of(frame.f_code).package != STANDARD_LIBRARY), None)
    return max([1, *map(_length, arguments_of(called))]) if called else 1


def has_empty_list(arguments: Iterable[object]) -> bool:
    """A client library may return at once for an empty batch, which is no success."""
    return any(type(value) is list and not value for value in arguments)


def arguments_of(frame: FrameType) -> list[object]:
    """Includes `**kwargs`, through which clients such as boto3 take everything."""
    code, variables = frame.f_code, frame.f_locals
    names = code.co_varnames[:code.co_argcount + code.co_kwonlyargcount]
    keywords = variables.get("kwargs")
    return [*map(variables.get, names), *(keywords.values() if type(keywords) is dict else ())]


def _length(value: object) -> int:
    """Calls no code of the application. A lazy query would run, and psycopg2's rows can be a subclass of list."""
    if type(value) is tuple and len(value) >= SHORTEST_TUPLE and len(set(map(type, value))) == 1:
        return len(value)
    return len(value) if type(value) is list else 1
