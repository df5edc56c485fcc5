"""Limits the connections that fenced blocks open where Django has no pool.

Django keeps a connection for each thread, and so for each shard. It cannot pass to another thread, because its wrapper
may rely on the session's state, such as a tenant's schema. Blocks therefore take turns, and only some threads keep
their connection afterwards. One that the application has opened itself may have a cursor or a lock, and is left open.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any
from weakref import WeakSet

from weir._log import log
from weir._shard import Shard
from weir._sql.turns import Turns
from weir._sql.waits import Waits

SETTING = "WEIR_MAX_CONNECTIONS"
DEFAULT = 32


class Limit:
    """Is shared by all blocks of one alias."""

    def __init__(self, size: object, waits: Waits) -> None:
        if not isinstance(size, int) or size < 2:
            raise ValueError(f"{SETTING} must be an integer of at least 2, not {size!r}")
        self.at_once = size - size // 2
        self._turns = Turns(self.at_once, waits)
        self._keeps = size // 2
        self._lock = threading.Lock()
        self._kept: WeakSet[Any] = WeakSet()
        self._running: set[Any] = set()
        self._warned = False

    @contextmanager
    def admit(self, shard: Shard, wrapper: Any) -> Iterator[None]:
        if wrapper in self._running:  # an `on_commit` hook has begun a block, and must not wait for its own turn
            yield
            return
        with self._turns.take(shard):
            opens = wrapper.connection is None
            self._running.add(wrapper)
            try:
                yield
            finally:
                self._running.remove(wrapper)
                if opens and wrapper.connection is not None and not self._keep(wrapper):
                    with suppress(Exception):  # the outcome is settled
                        wrapper.close()

    def _keep(self, wrapper: Any) -> bool:
        with self._lock:
            self._kept = WeakSet(other for other in self._kept if other is not wrapper and other.connection is not None)
            if len(self._kept) < self._keeps:
                self._kept.add(wrapper)
                return True
            warned, self._warned = self._warned, True
        if not warned:
            log.warning(
                "more than %d threads use the database %r, so the others connect for each block; "
                "use Django's pool option, or raise %s in its settings", self._keeps, wrapper.alias, SETTING,
            )
        return False


_limits: dict[str, Limit] = {}


def limit_of(wrapper: Any, waits: Waits) -> Limit:
    if limit := _limits.get(wrapper.alias):
        return limit
    return _limits.setdefault(wrapper.alias, Limit(wrapper.settings_dict.get(SETTING, DEFAULT), waits))
