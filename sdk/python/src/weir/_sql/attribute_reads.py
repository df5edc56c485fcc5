"""Notices whether an attribute is read before it is replaced. Only then can its new value be a copy of the old one."""

import inspect
from functools import lru_cache
from typing import Any
from weakref import WeakKeyDictionary

from weir._sql import subclass

_first_use_is_read: WeakKeyDictionary[object, dict[str, bool]] = WeakKeyDictionary()


class _Watched:
    """Keeps the value in the object's dictionary, as an ordinary attribute does."""

    def __init__(self, base: type, name: str) -> None:
        self._base = base
        self._name = name

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None or self._name not in vars(instance):
            return getattr(self._base, self._name)
        _first_use_is_read.get(instance, {}).setdefault(self._name, True)
        return vars(instance)[self._name]

    def __set__(self, instance: object, value: object) -> None:
        _first_use_is_read.get(instance, {}).setdefault(self._name, False)
        vars(instance)[self._name] = value

    def __delete__(self, instance: object) -> None:
        if self._name not in vars(instance):
            raise AttributeError(self._name)
        del vars(instance)[self._name]


def watch(instance: object, names: list[str]) -> None:
    """Forgets the earlier reads."""
    _first_use_is_read[instance] = {}
    for name in names:
        base: type = type(instance)
        subclass.assign(instance, _watching(base, name))


def was_read(instance: object, name: str) -> bool:
    return _first_use_is_read.get(instance, {}).get(name, False)


@lru_cache(maxsize=64)
def _watching(base: type, name: str) -> type:
    """Leaves a descriptor in place, which is either this module's or the application's."""
    if hasattr(inspect.getattr_static(base, name, None), "__get__"):
        return base
    return subclass.derive(base, {name: _Watched(base, name)})
