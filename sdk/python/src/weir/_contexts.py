"""Helpers for the context managers that every transaction enters."""

from contextlib import nullcontext
from typing import TypeVar

T = TypeVar("T")

NOTHING = nullcontext()


def without(transactions: tuple[T, ...], ended: T) -> tuple[T, ...]:
    """Removes one of the transactions that a thread or task is in, which is usually the only one."""
    return () if transactions == (ended,) else tuple(other for other in transactions if other is not ended)
