"""The steps of `deliver`, which holds no connection while it sends.

The send has a thread or a task of its own, so that the loop can arrive at barriers meanwhile, and can stop without it.
The invariant is that an event is marked only after its send has reported success, and that a call has one batch under
way at a time. Whatever is interrupted is thus taken again.
"""

import asyncio
import math
import random
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from dataclasses import dataclass, field
from typing import Any

from weir._errors import Fatal, decisive, describe
from weir._jobs import stop_following
from weir._lease import now
from weir._log import log
from weir._open_calls import Use
from weir._shard import Shard, ownership_of
from weir._sql.failing import OUTAGE_STALL
from weir._sql.waits import CHECK_EVERY, Waits
from weir._steps import Signal
from weir._trace import labeled, traced

MAX_PAUSE = 30.0


class PartlySent(Exception):
    """Raise it from the cause of a failed send, with the events that were accepted. `deliver` marks those."""

    def __init__(self, accepted: Iterable[Any]) -> None:
        self.accepted = list(accepted)  # not their number, because a send may have sorted or regrouped its batch
        super().__init__(f"the send has failed after {len(self.accepted)} events")


@dataclass(eq=False)
class _Batch:
    """One call of `send`. `error` may be read once `is_done` is set."""

    events: list[Any]
    began: float = field(default_factory=now)
    is_done: bool = False
    error: BaseException | None = None

    def accepted(self) -> list[Any]:
        """Returns the events that may be marked."""
        if isinstance(self.error, PartlySent):
            return self.error.accepted
        return self.events if self.error is None else []


class Delivery:
    """The state of one call of `deliver`. `take` and `mark` run a transaction each, and `mark` returns its count."""

    def __init__(
        self, shard: Shard, waits: Waits, take: Callable[[], list[Any]], send: Callable[[list[Any]], object],
        mark: Callable[[list[Any]], int], timeout: float,
    ) -> None:
        if not timeout > 0:
            raise ValueError("send_timeout must be a positive number of seconds")
        self.sent = Signal()
        self._shard = shard
        self._ownership = ownership_of(shard)
        self._waits = waits
        self._take, self._send, self._mark = take, send, mark
        self._timeout = timeout
        self._hangs_after = min(timeout / 3, self._ownership.tenure.progress_deadline or math.inf)
        self._batch: _Batch | None = None  # from its take until its mark
        self._under_way = ExitStack()
        self._failures = 0
        self._failing_since = self._retry_at = 0.0

    def step(self) -> bool:
        if self._batch:
            return self._batch.is_done and self._settle(self._batch)
        if now() >= self._retry_at:  # new events do not make the receiver any better
            self._begin()
        return False

    def sleep(self) -> float | None:
        """Returns the time until the next step, or None if the outbox is empty."""
        if self._batch:
            return MAX_PAUSE  # `sent` ends it
        return max(self._retry_at - now(), 0.0) if self._failures else None

    def _begin(self) -> None:
        if not (events := self._take()):
            self._forget_failures()
        elif not self._shard.stopping.is_set():
            batch = self._batch = _Batch(events)
            # As for a transaction, the cancellation of a planned stop waits for this.
            self._under_way.enter_context(Use(self._ownership.calls, lambda: None))
            since = self._failing_since if self._failures else batch.began
            detail = f"a send has not returned for over {self._hangs_after:.3g} s; check its receiver"
            delay = batch.began - since + self._hangs_after
            self._ownership.set_stall(batch, "SHARD_TX_FAILING", detail, since, delay)
            self._under_way.callback(self._ownership.clear_stall, batch)
            self._under_way.callback(self._waits.start(lambda: self._run(batch), self._timeout))

    def _run(self, batch: _Batch) -> None:
        stop_following()
        try:
            with labeled("send") as label, traced(self._ownership.tenure.trace, self._shard):
                self._shard.check_confirmed()  # the process may have been paused since the take
                if (result := self._send(list(batch.events))) is not None:  # it may be a response that says "no"
                    raise TypeError(f"send must return None, or raise if it has failed; it returned {result!r:.80}")
                label.items = len(batch.events)
        except asyncio.CancelledError:
            batch.error = TimeoutError(f"the send was cancelled after {now() - batch.began:.3g} s")
        except BaseException as error:
            batch.error = error
        if batch.error is None:  # the loop may be at a barrier for long
            self._ownership.clear_stall(batch)
        batch.is_done = True
        self.sent.notify()

    def _settle(self, batch: _Batch) -> bool:
        """Follows a send, and marks what that has delivered."""
        self._batch = None
        with self._under_way:
            if events := batch.accepted():
                self._forget_failures()
                marked = self._mark(events)
                self._shard.load += marked
            if batch.error:
                self._fail(batch, batch.error)
        return batch.error is None

    def _fail(self, batch: _Batch, error: BaseException) -> None:
        if isinstance(error, PartlySent):
            error = error.__cause__ or error.__context__ or error
        if not isinstance(error, Exception) or isinstance(decisive(error), Fatal):
            raise error
        log.warning("a send of shard %r has failed: %s", self._shard.name, describe(error))
        if not self._failures:
            self._failing_since = batch.began
        self._failures += 1
        self._retry_at = now() + min(0.01 * 2.0 ** min(self._failures - 1, 20), MAX_PAUSE) * random.uniform(0.5, 1.0)
        if self._failures > 1 or now() - batch.began >= self._hangs_after:
            detail = f"a send has failed {self._failures} times in a row, most recently with this error"
            self._ownership.set_stall(
                self, "SHARD_TX_FAILING", f"{detail}: {describe(error)}", self._failing_since, OUTAGE_STALL,
            )

    def _forget_failures(self) -> None:
        self._failures = 0
        self._ownership.clear_stall(self)

    def finish(self) -> None:
        """Follows a stop. It marks a batch that succeeds in time, so that the next owner need not repeat it."""
        until, sent = now() + self._ownership.tenure.stop_grace / 2, self._waits.event()
        with self.sent.also_setting(sent):
            while self._batch and now() < until and not self._ownership.loss():
                if self._batch.is_done:
                    self._settle(self._batch)
                else:
                    sent.wait(min(until - now(), CHECK_EVERY))

    def close(self) -> None:
        """Cancels a send that is a task. A thread cannot be interrupted, and ends by itself."""
        self._under_way.close()
        self._ownership.clear_stall(self)
