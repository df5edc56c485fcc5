"""Lets an application say which errors are harmless, since its statements cannot show that."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

in_optional_step: ContextVar[bool] = ContextVar("weir_optional_step", default=False)
_MARK = "_weir_optional"


@contextmanager
def optional_step() -> Iterator[None]:
    """Encloses a step that the shard's work does not need, such as updating a cache.

    Health does not count the errors that are caught inside it, or that leave it and are caught inside the fenced block.
    It suppresses no exception, and changes nothing about the fence.
    """
    token = in_optional_step.set(True)
    try:
        yield
    except Exception as error:
        vars(error)[_MARK] = True  # a frozen dataclass would reject setattr
        raise
    finally:
        in_optional_step.reset(token)


def is_optional(error: BaseException) -> bool:
    return in_optional_step.get() or _MARK in vars(error)
