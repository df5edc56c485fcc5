"""Recognizes a database by the function that connects to it, since an application may make a Database for each call."""

from collections.abc import Hashable
from functools import partial
from types import CellType, FunctionType, MethodType


def identity_of(value: object, depth: int = 3) -> Hashable:
    """Is the same for the functions that one `lambda` or `partial` yields from the same values."""
    if depth and isinstance(value, partial):
        parts = [value.func, *value.args, *value.keywords.values()]
    elif depth and isinstance(value, FunctionType):
        parts = [value.__code__, *(value.__defaults__ or ()), *map(_content, value.__closure__ or ())]
    else:
        return value if isinstance(value, (str, int, MethodType)) else id(value)
    return tuple(identity_of(part, depth - 1) for part in parts)


def _content(cell: CellType) -> object:
    try:
        return cell.cell_contents
    except ValueError:  # the variable is assigned later
        return cell
