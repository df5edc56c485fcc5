"""Runs a session's `after_commit` listeners once its block has committed."""

from collections import deque
from collections.abc import Callable
from copy import copy
from functools import cache, partial
from typing import Any

from sqlalchemy import inspect
from sqlalchemy.orm import Session
from sqlalchemy.orm.attributes import set_committed_value

LATE_LISTENERS = (
    "a session has committed several times in one block, so its after_commit listeners may have seen a later state; "
    "let one listener read plain values from session.info, or use db.session with explicit_commits=True"
)


class CommitListeners:
    def __init__(self, session: Any, listeners: Any) -> None:
        self.may_see_later_state = False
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

    def _replaced_attributes(self) -> dict[str, Any]:
        """A `before_commit` listener often leaves the changes in an attribute, which the next commit overwrites."""
        earlier = self._attributes
        self._attributes = {name: v for name, v in vars(self._session).items() if name not in _names_of_sqlalchemy()}
        self.may_see_later_state |= any(_extends(self._attributes.get(name), old) for name, old in earlier.items())
        return {name: value for name, value in self._attributes.items() if value is not earlier.get(name)}

    def _call(self, loaded: list[tuple[Any, dict[str, Any]]], attributes: dict[str, Any]) -> None:
        """Listeners normally run before a commit expires the objects, and could not load them now."""
        for instance, values in loaded:
            for name in inspect(instance).unloaded & values.keys():
                set_committed_value(instance, name, values[name])
        vars(self._session).update(attributes)
        self._listeners(self._session)


def _extends(new: object, old: object) -> bool:
    """A longer copy of a queue may still hold the messages that an immediate listener would have removed."""
    if not isinstance(new, (list, tuple, set, dict)) or not isinstance(old, (list, tuple, set, dict)):
        return False
    return 0 < len(old) < len(new) and set(map(id, old)) <= set(map(id, new))


def _ends_with_repeated_object(queue: Any) -> bool:
    items = list(queue)
    return bool(items) and hasattr(items[-1], "_sa_instance_state") and any(item is items[-1] for item in items[:-1])


@cache
def _names_of_sqlalchemy() -> frozenset[str]:
    return frozenset(dir(Session()))
