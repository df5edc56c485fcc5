"""Tells a block of the changes to SQLAlchemy's objects, such as marking a row as failed in an `except` clause."""

from functools import wraps
from typing import Any

from sqlalchemy import event, inspect
from sqlalchemy.orm import Session
from sqlalchemy.orm.state import InstanceState

from weir._sql.logged import open_block


def install() -> None:
    """No public event covers the attributes of all classes, including those that are mapped already."""
    original = InstanceState._modified_event

    @wraps(original)
    def modified(state: Any, *args: Any, **kwargs: Any) -> None:
        original(state, *args, **kwargs)
        if state.session_id:
            _note("UPDATE", state)

    setattr(InstanceState, "_modified_event", modified)
    event.listen(Session, "transient_to_pending", lambda _, instance: _note("INSERT INTO", inspect(instance)))


def _note(verb: str, state: Any) -> None:
    if (caught := open_block()) and not getattr(state.session, "_flushing", True):
        caught.note_change(lambda: f"{verb} {state.mapper.local_table.description}")
