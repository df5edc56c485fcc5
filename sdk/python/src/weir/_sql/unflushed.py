"""Counts the changes that an application's own session drops without a flush. No statement or event shows them."""

from functools import partial
from typing import Any

from weir._sql.caught import Caught
from weir._sql.failures import WorkDiscarded
from weir._sql.sites import call_site, describe_site
from weir._sql.uncommitted import has_unflushed_changes
from weir._sql.write_log import Site


class UnflushedChanges:
    """Encloses a block."""

    def __init__(self, caught: Caught) -> None:
        self._caught = caught
        self._open: set[Any] = set()

    def __enter__(self) -> None:
        pass

    def __exit__(self, raised: object, *_: object) -> None:
        for session in list(self._open):
            self._end(session, counts=raised is None)

    def follow(self, session: Any) -> None:
        """Precedes each transaction of a session. Its later changes are undone in the write log if it drops them."""
        if self._caught.is_open:
            self._caught.writes.set_savepoint(str(id(session)))
            self._open.add(session)
            session.close = partial(self._close, session)

    def _close(self, session: Any) -> None:
        if session in self._open:  # the application may have kept this function
            self._end(session, counts=True)
        session.close()

    def _end(self, session: Any, counts: bool) -> None:
        self._open.remove(session)
        vars(session).pop("close", None)
        if counts and has_unflushed_changes(session):
            note_discarded(self._caught, self._caught.writes.undo_savepoint(str(id(session))))


def note_discarded(caught: Caught, undone: set[Site]) -> None:
    caught.note_error(caught.error or WorkDiscarded(f"its changes at {describe_site(call_site())}"), undone)
