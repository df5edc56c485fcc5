"""Rejects a lazy result of a fenced function. Django's connection stays usable, so its queries would run unfenced."""

import dataclasses
from collections import deque
from collections.abc import Callable, Iterable
from itertools import islice
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Any, TypeVar

from django.db.models.query import QuerySet, RawQuerySet

from weir._sql.fenced import synchronous

T = TypeVar("T")

_LAZY = (GeneratorType, AsyncGeneratorType, CoroutineType, map, filter, zip, enumerate)
# The rows of a large result are alike, so the search is bounded, and costs a transaction almost nothing.
MAX_PARTS, MAX_VALUES = 32, 256


def eager(function: Callable[..., T]) -> Callable[..., T]:
    checked = synchronous(function)

    def call(*args: Any, **kwargs: Any) -> T:
        result = checked(*args, **kwargs)
        if (lazy := _find_lazy(result)) is not None:
            raise TypeError(
                f"{function!r} has returned a lazy {type(lazy).__name__}, which would run after the fenced "
                "transaction; evaluate it inside the function, as with list()"
            )
        return result

    return call


def _find_lazy(result: object) -> object:
    pending = deque([result])
    for _ in range(MAX_VALUES):
        if not pending:
            break
        value = pending.popleft()
        if _is_lazy(value):
            return value
        pending.extend(islice(_parts(value), MAX_PARTS))
    return None


def _is_lazy(value: Any) -> bool:
    if isinstance(value, (QuerySet, RawQuerySet)):
        return value._result_cache is None and not (isinstance(value, QuerySet) and value.query.is_empty())
    return isinstance(value, _LAZY) or type(value).__module__ == "itertools"


def _parts(value: Any) -> Iterable[object]:
    if isinstance(value, dict):
        return value.values()
    if isinstance(value, (list, tuple)):
        return value
    if dataclasses.is_dataclass(type(value)):
        return (getattr(value, field.name, None) for field in dataclasses.fields(value))
    return ()
