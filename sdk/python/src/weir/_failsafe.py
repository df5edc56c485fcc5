"""Calls the functions of `Config.failsafe`, and applies their results to the shards."""

import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from weakref import WeakSet

from weir._calls import Call, Caller
from weir._errors import Fenced, NoLease, NotOwner, describe
from weir._lease import now
from weir._log import log
from weir._ownership import Loss
from weir._permit import MAX_STALENESS
from weir._shard import Shard, ownership_of

# Python cannot stop a thread, so a store that hangs must not get a new one forever.
MAX_HUNG_CALLS = 8


class ConfirmsMany(ABC):
    """A `Failsafe.confirm` that serves all shards of a worker with one call."""

    @abstractmethod
    def confirmed(self, shards: Sequence[Shard]) -> set[Shard]:
        """Returns the shards whose tokens the store has. It raises if that is unknown."""

    def release(self) -> None:
        """Frees what the confirmations of an incarnation have kept open. It must not block."""

    def __call__(self, shard: Shard) -> bool:
        return shard in self.confirmed([shard])


def _lose_if_rejected(shard: Shard, result: object, error: BaseException | None) -> None:
    if result is False or (isinstance(error, NotOwner) and not isinstance(error, NoLease)):
        detail = f"the store does not have token {shard.token}" + (f": {describe(error)}" if error else "")
        ownership_of(shard).lose(Loss("FENCED", detail, error.newer_token if isinstance(error, Fenced) else 0))


def start_claim(caller: Caller, claim: Callable[[Shard], object], shard: Shard) -> Call:
    """Shuts out a predecessor that may be in failsafe mode, even if this incarnation was granted no limit."""
    ownership = ownership_of(shard)
    asked_at = now()

    def on_return(call: Call) -> None:
        _lose_if_rejected(shard, call.result, call.error)
        # A task that is cancelled before its first step has no error.
        if ownership.permit and call.error is None and not shard.stopping.is_set() and not ownership.loss():
            ownership.permit.claimed(asked_at)

    return caller.start(claim, shard, on_return)


@dataclass
class _Attempt:
    call: Call
    shards: list[Shard]
    asked_at: float
    abandoned: bool = False


class Confirmer:
    """Asks the store whenever a permit needs it.

    It has a thread of its own, because starting the calls' threads is slow among busy handlers, and would delay the
    heartbeats. That thread runs no code of the user's either.
    """

    def __init__(
        self, confirm: Callable[[Shard], object], caller: Caller, lease: float, shards: Callable[[], list[Shard]],
    ) -> None:
        self._confirm = confirm
        self._shards = shards
        self._period = min(MAX_STALENESS / 4, lease / 8)
        self._timeout = lease / 2  # leaves time for a second attempt if a connection hangs
        self._woken = threading.Event()
        self._caller = caller.waking(self._woken.set)
        self._stopped = False
        self._attempts: dict[Shard | None, list[_Attempt]] = {}  # None stands for all shards
        self._failing: WeakSet[Shard] = WeakSet()
        threading.Thread(target=self._run, name="weir confirmer", daemon=True).start()

    def stop(self) -> None:
        self._stopped = True
        self._woken.set()
        if isinstance(self._confirm, ConfirmsMany):
            self._confirm.release()

    def _run(self) -> None:
        while not self._stopped:
            period_began = now() // self._period * self._period
            self._review_attempts(period_began)
            due = [shard for shard in self._shards() if ownership_of(shard).needs_confirmation()]
            if not isinstance(self._confirm, ConfirmsMany):
                for shard in due:
                    self._ask(shard, [shard])
            elif due:
                self._ask(None, due)
            time.sleep(self._period / 10)  # one round then serves many returns
            self._woken.wait(period_began + self._period - now())
            self._woken.clear()
        for attempts in self._attempts.values():
            for attempt in attempts:
                attempt.call.cancel_task()

    def _review_attempts(self, period_began: float) -> None:
        """An attempt prevents another until it is abandoned, or has returned and its period is over."""
        for key, attempts in list(self._attempts.items()):
            attempts[:] = [a for a in attempts if not a.call.done or a.asked_at >= period_began]
            if not attempts:
                del self._attempts[key]
            elif not attempts[-1].abandoned and now() - attempts[-1].asked_at >= self._timeout:
                self._abandon(attempts[-1])

    def _abandon(self, attempt: _Attempt) -> None:
        attempt.abandoned = True
        for shard in attempt.shards:
            self._warn(shard, f"it has not responded within {self._timeout:g} s")
        attempt.call.cancel_task()

    def _ask(self, key: Shard | None, shards: list[Shard]) -> None:
        attempts = self._attempts.setdefault(key, [])
        if len(attempts) >= MAX_HUNG_CALLS or not all(attempt.abandoned for attempt in attempts):
            return
        function = self._confirm
        if isinstance(function, ConfirmsMany):
            function = partial(_confirm_many, function, shards)
        asked_at = now()
        call = self._caller.start(function, shards[0], partial(self._on_return, shards, asked_at))
        attempts.append(_Attempt(call, shards, asked_at))

    def _on_return(self, shards: list[Shard], asked_at: float, call: Call) -> None:
        for shard in shards:
            result = call.result
            if isinstance(self._confirm, ConfirmsMany) and isinstance(result, set):
                result = shard in result
            if result is True and (permit := ownership_of(shard).permit):
                permit.confirmed(asked_at)
                self._failing.discard(shard)
                continue
            _lose_if_rejected(shard, result, call.error)
            self._warn(shard, describe(call.error) if call.error else "confirm must return True or False")

    def _warn(self, shard: Shard, cause: str) -> None:
        if shard not in self._failing and not ownership_of(shard).loss():
            self._failing.add(shard)
            log.warning("the store has not confirmed the token of shard %r; without a lease, the shard stops unless it "
                        "does: %s", shard.name, cause)


def _confirm_many(confirm: ConfirmsMany, shards: list[Shard], _: Shard) -> set[Shard]:
    return confirm.confirmed(shards)
