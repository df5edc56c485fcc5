"""A connection that the fence has borrowed from a pool."""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from typing import Any, Generic, TypeVar

from weir._open_calls import Use
from weir._ownership import Ownership
from weir._sql.block import Block
from weir._sql.drivers import guard_for
from weir._sql.failures import Failure, classify
from weir._sql.waits import abandoned

H = TypeVar("H")


@dataclass
class Loan(Generic[H]):
    """A borrowed connection. The result of `enter` yields what the user's code gets.

    That result is entered once the transaction holds the shard's row. `enter` itself runs during the hold, and must
    send nothing.
    """

    connection: Any
    enter: Callable[[Block], AbstractContextManager[H]]
    shared: bool = False  # see Guard
    broken: bool = False
    was_interrupted: bool = False  # so the network may have dropped the pool's other connections too

    def descriptor(self) -> int | None:
        return guard_for(self.connection, self.shared).descriptor(self.connection)


class Interruptible(Use):
    """Surrounds the use of a loan, whose connection the worker shuts down if it keeps the shard from stopping."""

    def __init__(self, ownership: Ownership, loan: Loan[Any]) -> None:
        ownership.check()  # the wait for the connection may have been long
        self.guard = guard_for(loan.connection, loan.shared)
        self._ownership = ownership
        self._loan = loan
        super().__init__(ownership.calls, partial(_interrupt, loan, self.guard.interrupter(loan.connection)))

    def _explain(self, error: BaseException | None) -> None:
        self._loan.broken = True
        if isinstance(error, Exception) and classify(error) == Failure.DISCONNECTED:
            self._ownership.check()
            raise abandoned() from error


def _interrupt(loan: Loan[Any], shut_down: Callable[[], None]) -> None:
    loan.was_interrupted = True
    shut_down()
