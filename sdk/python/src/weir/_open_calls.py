"""The calls to a database that a shard has begun. They are part of its handler, in whichever thread they run."""

import threading
from collections.abc import Callable
from typing import TypeVar

from weir._errors import NotOwner, WeirError
from weir._lease import now

U = TypeVar("U", bound="Use")


class Use:
    """Surrounds a call's use of a connection. `interrupt` makes the driver return, and must not block."""

    def __init__(self, calls: "OpenCalls", interrupt: Callable[[], None]) -> None:
        self.interrupt = interrupt
        self.began = now()
        self.interrupted = False
        self._calls = calls

    def __enter__(self: U) -> U:
        with self._calls._lock:
            self._calls._uses.add(self)
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        calls = self._calls
        with calls._lock:
            calls._uses.remove(self)
            if calls._awaited:
                calls._stop_awaiting({self})
        if self.interrupted:
            self._explain(error)

    def _explain(self, error: BaseException | None) -> None:
        """Follows a use that was interrupted, and may raise a better error."""


class OpenCalls:
    """Any thread may use it. A forked child fails the ownership's check first, and so never takes the lock."""

    def __init__(self) -> None:
        self.count = 0
        self.closed = False
        self.out_of_time = False
        self._lock = threading.Lock()
        self._on_drained: Callable[[], None] = _nothing
        self._uses: set[Use] = set()
        self._awaited: set[Use] = set()
        self._after_awaited: Callable[[], None] = _nothing
        self._patience: float | None = None

    def __enter__(self) -> None:
        """Opens a call."""
        with self._lock:
            if self.closed:
                raise NotOwner("HANDLER_RETURNED: the shard's handler has returned, so no further call may begin")
            if self.out_of_time:
                raise WeirError("SHARD_STOPPING", "no time is left for a call; leave the work to the next owner")
            self.count += 1

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self.count -= 1
            then = _nothing if self.count else self._on_drained
        then()

    def close(self, on_drained: Callable[[], None]) -> None:
        """Refuses further calls, and calls `on_drained` once the open ones have ended."""
        with self._lock:
            self.closed = True
            if self.count:
                self._on_drained = on_drained
                return
        on_drained()

    def postpone(self, action: Callable[[], None]) -> bool:
        """Runs `action`, which must not block, after the current transactions. Reports whether there are any."""
        with self._lock:
            self._awaited = set(self._uses) if self._patience is None else set()
            self._after_awaited = action
            return bool(self._awaited)

    def wind_down(self, patience: float) -> None:
        """Is called repeatedly once the shard's time is up. A quick last transaction still has `patience` seconds."""
        with self._lock:  # a connection must not be interrupted after it has passed to another shard
            self._patience = patience
            self._stop_awaiting(self._uses)
            for use in self._uses:
                if not use.interrupted and self.is_overdue(use.began):
                    use.interrupted = True
                    use.interrupt()

    def is_overdue(self, began: float) -> bool:
        return self._patience is not None and now() - began >= self._patience

    def _stop_awaiting(self, uses: set[Use]) -> None:
        if self._awaited:
            self._awaited -= uses
            if not self._awaited:
                self._after_awaited()


def _nothing() -> None:
    pass
