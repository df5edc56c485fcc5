"""Runs a session's `after_commit` listeners once its block has committed."""

from collections import deque
from collections.abc import Callable
from copy import copy
from functools import cache, partial
from operator import is_
from typing import Any, NamedTuple

from sqlalchemy import inspect
from sqlalchemy.orm import Session
from sqlalchemy.orm.attributes import set_committed_value

from weir._lease import now
from weir._log import log
from weir._ownership import ERRORS_CAUGHT
from weir._shard import Shard, ownership_of
from weir._sql import attribute_reads

_QUEUES = (list, tuple, set, dict)
LATE_LISTENERS = "has committed several times in one block, and its after_commit listeners may see a later state"
LATE_LISTENERS_REMEDY = "use a new session for each commit, or let one listener read plain values from session.info"


class _Attribute(NamedTuple):
    """An application's attribute of a session, as of one commit."""

    name: str
    value: Any
    additions: Any  # see _additions
    follows_read: bool  # of the earlier value


class CommitListeners:
    def __init__(self, session: Any, listeners: Any, shard: Shard) -> None:
        self.may_see_later_state = False
        self._shard = shard
        self._session = session
        self._listeners = listeners
        # As of the latest commit.
        self._count = 0
        self._queues: dict[Any, Any] = {}
        self._attributes: dict[str, Any] = {}
        self._values: dict[Any, Any] = {}

    def defer(self) -> Callable[[], None]:
        """Follows a commit of the session, and returns the call of its listeners."""
        session = self._session
        if not session.in_nested_transaction():
            self._queues = {key: copy(v) for key, v in session.info.items() if isinstance(v, (list, set, dict, deque))}
            self._compare_with_last_commit()
        loaded = [(instance, dict(inspect(instance).dict)) for instance in session]
        return partial(self._call, loaded, self._replaced_attributes())

    def restore_queues(self, session: Any, transaction: Any) -> None:
        """Applications queue messages in `session.info` for a commit, and clear them at a rollback.

        The commit's listeners have not run yet, so a later rollback would also clear the messages of work that stays.
        """
        for key, queue in self._queues.items():
            if not session.info.get(key):
                session.info[key] = copy(queue)
                self._values[key] = session.info[key]

    def _compare_with_last_commit(self) -> None:
        """A listener that is added for one commit is often a closure over the variable of a loop."""
        values = dict(self._session.info)
        is_overwritten = any(values.get(key) is not earlier for key, earlier in self._values.items())
        has_new_listener = 0 < self._count < len(self._listeners)
        repeats_object = any(map(_ends_with_repeated_object, self._queues.values()))
        self.may_see_later_state |= is_overwritten or has_new_listener or repeats_object
        self._values = values
        self._count = len(self._listeners)

    def _replaced_attributes(self) -> list[_Attribute]:
        """A `before_commit` listener often leaves the changes in an attribute, which the next commit overwrites."""
        earlier = self._attributes
        self._attributes = {name: v for name, v in vars(self._session).items() if name not in _names_of_sqlalchemy()}
        replaced = [
            _Attribute(name, value, _additions(value, earlier.get(name)), attribute_reads.was_read(self._session, name))
            for name, value in self._attributes.items() if value is not earlier.get(name)
        ]
        attribute_reads.watch(self._session, [name for name, v in self._attributes.items() if type(v) in _QUEUES and v])
        return replaced

    def _call(self, loaded: list[tuple[Any, dict[str, Any]]], attributes: list[_Attribute]) -> None:
        """Listeners normally run before a commit expires the objects, and could not load them now."""
        for instance, values in loaded:
            for name in inspect(instance).unloaded & values.keys():
                set_committed_value(instance, name, values[name])
        for attribute in attributes:
            self._restore(attribute)
        if self.may_see_later_state:
            self._warn()
        self._listeners(self._session)

    def _warn(self) -> None:
        """The report lasts as long as the shard runs here, because later work does not repair the messages."""
        ownership = ownership_of(self._shard)
        detail = f"a session {LATE_LISTENERS}; {LATE_LISTENERS_REMEDY}"
        if CommitListeners not in ownership.attachments:
            log.warning("%s", detail)
        since = ownership.attachments.setdefault(CommitListeners, now())
        ownership.set_stall(CommitListeners, ERRORS_CAUGHT, detail, since)

    def _restore(self, attribute: _Attribute) -> None:
        """A queue that grows by copying still holds the messages that the last commit's listeners have now taken.

        A new queue may begin with the same objects, and needs no read of the old one. Health still warns, because a
        read does not prove a copy.
        """
        name, value, additions, follows_read = attribute
        if additions is not None and not vars(self._session).get(name):
            self.may_see_later_state = True
            value = additions if follows_read else value
        vars(self._session)[name] = value


def _additions(new: Any, old: Any) -> Any:
    """Returns what a copy of a queue has gained, or None if `new` is no such copy."""
    if type(new) is not type(old) or type(old) not in _QUEUES or not 0 < len(old) <= len(new):
        return None
    if isinstance(old, set):
        return new - old if old <= new else None
    if isinstance(old, dict):
        is_copy = all(key in new and new[key] is value for key, value in old.items())
        return {key: value for key, value in new.items() if key not in old} if is_copy else None
    return new[len(old):] if all(map(is_, old, new)) else None


def _ends_with_repeated_object(queue: Any) -> bool:
    items = list(queue)
    return bool(items) and hasattr(items[-1], "_sa_instance_state") and any(item is items[-1] for item in items[:-1])


@cache
def _names_of_sqlalchemy() -> frozenset[str]:
    return frozenset(dir(Session()))
