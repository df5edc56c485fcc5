"""A shard's number for the watermark. That never goes back, so it must not pass work that is then rolled back."""

from contextvars import ContextVar

from weir._contexts import without


class Held:
    """Surrounds a transaction, which has committed unless the block raises. Its number waits for that commit."""

    def __init__(self, reached: "Reached") -> None:
        self.reached = reached
        self.number = 0
        self.is_open = True
        self._outer = reached._innermost()

    def __enter__(self) -> "Held":
        _own.set((*_own.get(), self))
        return self

    def __exit__(self, raised: object, *_: object) -> None:
        if self.number and not raised:
            self.commit()
        self.is_open = False
        _own.set(without(_own.get(), self))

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
        for held in reversed(_own.get()):
            if held.reached is self and held.is_open:
                return held
        return None
