"""Recognizes which part of the application has opened a transaction, and at which database."""

import os
import sys
from collections.abc import Hashable, Iterator
from functools import partial
from itertools import dropwhile, filterfalse, islice
from types import CellType, FrameType, FunctionType, MethodType

from weir._calls import in_call

# These lie between the application and the fence.
_PLUMBING = ("weir.", "contextlib", "sqlalchemy.", "django.db.", "asyncio.", "asyncpg.", "psycopg.")
# These call a view, directly or in a thread.
_WEB_FRAMEWORKS = ("django.core.handlers.", "asgiref.", "starlette.", "anyio.", "flask.", "aiohttp.web")
# These call a handler's functions, as the standard library does.
_CALLERS = ("weir", "asgiref", "anyio", "django")


def call_site() -> tuple[tuple[str, int], ...]:
    """Has two levels, because applications often open all transactions through a helper of their own."""
    # PyMySQL's guard sees a statement only inside that driver, whose frames are the same for every query.
    frames = dropwhile(lambda frame: module_of(frame).startswith("pymysql."), own_frames())
    return tuple((frame.f_code.co_filename, frame.f_lineno) for frame in islice(frames, 2))


def describe_site(site: tuple[tuple[str, int], ...]) -> str:
    return next((f"{os.path.basename(file)}:{line}" for file, line in site), "an unknown place")


def own_frames() -> Iterator[FrameType]:
    return filterfalse(is_plumbing, _frames())


def is_plumbing(frame: FrameType) -> bool:
    return module_of(frame).startswith(_PLUMBING)


def identity_of(value: object, depth: int = 3) -> Hashable:
    """Is the same for the functions that one `lambda` or `partial` yields from the same values."""
    if depth and isinstance(value, partial):
        parts = [value.func, *value.args, *value.keywords.values()]
    elif depth and isinstance(value, FunctionType):
        parts = [value.__code__, *(value.__defaults__ or ()), *map(_content, value.__closure__ or ())]
    else:
        return value if isinstance(value, (str, int, MethodType)) else id(value)
    return tuple(identity_of(part, depth - 1) for part in parts)


def code_of(function: object) -> Hashable:
    """Is the same for a function that a handler creates anew, whatever values it encloses."""
    inner = function.func if isinstance(function, partial) else getattr(function, "__wrapped__", None)
    return getattr(function, "__code__", type(function).__name__) if inner is None else code_of(inner)


def _content(cell: CellType) -> object:
    try:
        return cell.cell_contents
    except ValueError:  # the variable is assigned later
        return cell


def in_view() -> bool:
    return not in_call.get() and any(module_of(frame).startswith(_WEB_FRAMEWORKS) for frame in _frames())


def in_poll() -> bool:
    return any(map(is_poll, _frames()))


def is_poll(frame: FrameType) -> bool:
    return frame.f_code.co_name in ("poll", "consume") and module_of(frame).startswith("weir.")


def is_application(frame: FrameType) -> bool:
    """Reports whether a frame is outside the installed packages, or in that of the thread's outermost function."""
    package = module_of(frame).partition(".")[0]
    if package in sys.stdlib_module_names or package in _CALLERS:
        return False
    if "-packages" not in frame.f_code.co_filename:
        return True
    packages = [module_of(outer).partition(".")[0] for outer in outward(frame)]
    own = [outer for outer in packages if outer not in sys.stdlib_module_names and outer not in _CALLERS]
    return package == own[-1]


def module_of(frame: FrameType) -> str:
    return frame.f_globals.get("__name__") or ""


def _frames() -> Iterator[FrameType]:
    """An awaitable transaction runs on a greenlet, whose stack continues in its parent; see bridge.py."""
    yield from outward(sys._getframe(2))
    if (greenlet := sys.modules.get("greenlet")) and (parent := greenlet.getcurrent().parent):
        yield from outward(parent.gr_frame)


def outward(frame: FrameType | None) -> Iterator[FrameType]:
    while frame:
        yield frame
        frame = frame.f_back
