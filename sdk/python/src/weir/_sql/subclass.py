"""Overrides methods of a library's class, or of one object that a driver has created.

A proxy would not do: the drivers' C functions reject one, and every cursor leads back to the real connection.
"""

import ctypes
import sys
from collections.abc import Callable
from functools import cache, wraps
from typing import Any

from weir._errors import WeirError

# The flags of a type that put data in front of its objects: for weak references, attributes and the garbage collector.
_PREFIX_FLAGS = 1 << 3 | 1 << 4 | 1 << 14


@cache
def replace(owner: type, name: str, hook: Callable[..., object]) -> None:
    """Makes a method of a class call the hook, with the original method as its first argument. It does so only once."""
    original = getattr(owner, name)
    setattr(owner, name, wraps(original)(lambda *args, **kwargs: hook(original, *args, **kwargs)))


def derive(base: type, members: dict[str, Any]) -> type:
    """Returns a subclass with the layout of its base, and with its name, by which libraries recognize a driver."""
    return type(base.__name__, (base,), {**members, "__slots__": (), "__module__": base.__module__})


def assign(instance: object, subclass: type) -> None:
    """Changes the class of one object to a result of `derive`."""
    try:
        instance.__class__ = subclass
    except TypeError:
        _assign_in_header(instance, subclass)


def _layout(kind: type) -> tuple[int, ...]:
    return kind.__basicsize__, kind.__itemsize__, kind.__dictoffset__, kind.__flags__ & _PREFIX_FLAGS


def _assign_in_header(instance: object, subclass: type) -> None:
    """Does the work of an assignment to `__class__`, for the C types of psycopg2 and sqlite3.

    CPython refuses that for all immutable types, because the objects of some, such as small integers, are shared.
    The pointer to the type is the last field of an object's header. That is verified before it is written.
    """
    base = type(instance)
    if sys.implementation.name == "cpython" and _layout(base) == _layout(subclass):
        pointer = ctypes.c_void_p.from_address(id(instance) + object.__basicsize__ - ctypes.sizeof(ctypes.c_void_p))
        if pointer.value == id(base):
            ctypes.pythonapi.Py_IncRef(ctypes.py_object(subclass))  # the object releases this reference when it dies
            pointer.value = id(subclass)
            return
    raise WeirError(
        "SHARD_FENCE_UNAVAILABLE",
        f"this interpreter cannot guard a {base.__module__}.{base.__name__}; give the driver a subclass as its factory",
    )
