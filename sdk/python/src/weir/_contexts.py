"""Helpers for the context managers that every transaction enters."""

from contextlib import AbstractContextManager
from typing import TypeVar, cast

T = TypeVar("T")


class _Nothing:
    """Is `nullcontext`, with methods that run no Python. A transaction enters it several times."""

    __enter__ = staticmethod(type(None))
    __exit__ = staticmethod("".format)  # takes any arguments, and returns a false value


NOTHING = cast(AbstractContextManager[None], _Nothing())


def without(transactions: tuple[T, ...], ended: T) -> tuple[T, ...]:
    """Removes one of the transactions that a thread or task is in, which is usually the only one."""
    return () if transactions == (ended,) else tuple(other for other in transactions if other is not ended)
