"""The exceptions of the package."""

from collections.abc import Mapping


class WeirError(Exception):
    """An error with a stable reason code, which docs/reference/errors.md explains."""

    def __init__(self, reason: str, message: str, facts: Mapping[str, str] | None = None) -> None:
        super().__init__(reason, message, facts)
        self.reason = reason
        self.message = message
        self.facts = dict(facts or {})

    def __str__(self) -> str:
        return f"{self.reason}: {self.message}"


class CountMismatch(WeirError):
    """`Config.count` differs from the group's count, so this process would map keys to other shards than its peers."""


class BarrierCanceled(WeirError):
    """A barrier has ended without completing. A shard that has found it in its stream must not continue past it."""

    cancel_code: str = ""
    """The cause, such as "deadline" or "shard_failing". Only a client is told it."""

    @classmethod
    def of(cls, name: str, cause: str = "weir group barriers says why", code: str = "") -> "BarrierCanceled":
        error = cls("BARRIER_CANCELED", f"the barrier {name!r} was canceled; {cause}")
        error.cancel_code = code
        return error


class NotOwner(Exception):
    """The ownership of the shard has ended. Another worker may own it by now."""


class NoLease(NotOwner):
    """A check has failed in failsafe mode. That is not final: the handler may continue its fenced writes."""


class Fenced(NotOwner):
    """A handler raises this when its store rejects the shard's token. `newer_token` is the store's, if known."""

    def __init__(self, message: str = "the store has rejected the token", newer_token: int = 0) -> None:
        super().__init__(message)
        self.newer_token = newer_token


class Fatal(Exception):
    """A handler raises this if no retry and no other worker can help.

    The shard is parked until `weir group resume GROUP SHARD`.
    """


def leaves(error: BaseException) -> list[BaseException]:
    """Returns the exceptions inside an exception group, as from `asyncio.TaskGroup`, or else the error itself."""
    if not any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__):  # Python 3.10 has a backport
        return [error]
    return [leaf for inner in getattr(error, "exceptions", ()) for leaf in leaves(inner)]


def decisive(error: BaseException) -> BaseException:
    """Returns the exception of a group that decides what happens to the shard. A fenced owner must not park it."""
    errors = leaves(error)
    return next(leaf for kind in (Fenced, Fatal, BaseException) for leaf in errors if isinstance(leaf, kind))


def describe(error: BaseException) -> str:
    """Returns one line about an exception, even if its `__str__` fails."""
    error = decisive(error)
    try:
        text = " | ".join(filter(None, map(str.strip, str(error).splitlines())))
    except Exception:
        text = ""
    name = type(error).__name__ + str(vars(error).get("_weir_hint", ""))
    return f"{name}: {text}" if text else name


def add_hint(error: BaseException, hint: str) -> None:
    """Makes `describe` name a cause. Wrapping the error instead would bypass the application's `except` clauses."""
    vars(error)["_weir_hint"] = f" ({hint})"


def clip(text: str, size: int) -> str:
    """Returns at most `size` bytes of valid UTF-8. Protobuf rejects a lone surrogate, and the leader a long field."""
    return text[:size].encode(errors="replace")[:size].decode(errors="ignore")
