"""A shard's number for the watermark. That never goes back, so it must not pass work that is then rolled back."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar


class Held:
    """The number that waits for the commit of one transaction."""

    def __init__(self, reached: "Reached", outer: "Held | None") -> None:
        self.reached = reached
        self.number = 0
        self.is_open = True
        self._outer = outer

    def commit(self) -> None:
        """The number of a nested transaction also waits for the outer one."""
        number, self.number = self.number, 0
        self.reached.raise_within(self._outer, number)

    def roll_back(self) -> None:
        self.number = 0


# The transactions that the current thread or task is in, outermost first. A task can outlive those that it inherits.
_own: ContextVar[tuple[Held, ...]] = ContextVar("weir_held_numbers", default=())


class Reached:
    """Any thread may use it. A lost update only delays the watermark."""

    def __init__(self) -> None:
        self.number = 0

    def advance(self, number: int) -> None:
        self.raise_within(self._innermost(), number)

    def raise_within(self, transaction: Held | None, number: int) -> None:
        target: Held | Reached = transaction if transaction and transaction.is_open else self
        if number > target.number:
            target.number = number

    def _innermost(self) -> Held | None:
        return next((held for held in reversed(_own.get()) if held.reached is self and held.is_open), None)

    @contextmanager
    def holding(self) -> Iterator[Held]:
        """Surrounds a transaction, which has committed unless the block raises."""
        held = Held(self, self._innermost())
        _own.set((*_own.get(), held))
        try:
            yield held
            held.commit()
        finally:
            held.is_open = False
            _own.set(tuple(other for other in _own.get() if other is not held))
