"""What the function of `consume` sees of a shard's progress."""

import operator
from collections.abc import Callable

from weir._errors import WeirError
from weir._keys import Keys
from weir._sql.horizon import Horizon
from weir._sql.positions import Inherited, Position


def misused(message: str) -> WeirError:
    return WeirError("SHARD_CURSOR_MISUSED", message)


class Cursor:
    """A shard's progress, for one transaction of `consume`."""

    def __init__(self, keys: Keys, inherited: Inherited, stored: Position, horizon: Horizon) -> None:
        self._keys = keys
        self._inherited = inherited
        self._start = max(stored, inherited.lowest)
        self._last = self._start
        self._offered = self._start  # the latest argument of `take`
        self._horizon = horizon
        self._held = 0  # the first id that has to wait
        self._taken = 0
        self._on_next_event: Callable[[], None] = lambda: None
        self._misuse: WeirError | None = None

    @property
    def after(self) -> Position:
        """The position after which the transaction must read the shard's events."""
        return self._start

    def take(self, hash: int, position: tuple[int, int]) -> bool:
        """Moves the cursor to an event, and reports whether the transaction must handle that event.

        After a merge, an earlier owner may already have done so. If a lower id can still commit, the cursor stays where
        it is, and a later transaction gets the event again. Call it for each event, in order. `hash` is the number by
        which the query has selected the event for the shard; a named shard ignores it. An event that is out of order or
        belongs to another shard fails the transaction.
        """
        at = Position(*map(operator.index, position))  # the database would round a float
        self._misuse = self._misuse or self._check(hash, at)
        if self._misuse:
            raise self._misuse
        self._offered = at
        if not self._held and not self._horizon.exhausted < at.leading <= self._horizon.id:
            self._held = at.leading
        if self._held:
            return False
        self._last = at
        if self._inherited.covers(hash, at):
            return False
        if self._taken:
            self._on_next_event()
        self._taken += 1
        return True

    @property
    def _has_advanced(self) -> bool:
        return self._last != self._start

    def _check(self, hash: int, at: Position) -> WeirError | None:
        if at <= self._offered:
            return misused(
                f"{at} does not follow {self._offered}; select the events after Cursor.after, ordered by a unique "
                "position"
            )
        if self._keys.count and hash % self._keys.count != self._keys.number:
            return misused(
                f"hash {hash} does not belong to shard {self._keys}; pass the number by which the query selects events"
            )
        return None

    def _end(self) -> None:
        """Also fails a transaction whose function has caught the error of `take`."""
        if self._misuse:
            raise self._misuse
        self._misuse = misused("the cursor's transaction has ended; call take only inside the function")
