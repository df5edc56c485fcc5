"""What the fence has changed in a session of PyMySQL, and for how long that outlasts a transaction.

An entered session has autocommit off, unique checks on, the idle timeout, and the named lock of one slot. As in Go's
shardmysql, a busy one stays so after a commit, which saves the round trip of the leave. That confers no ownership: the
commit releases the owner row, and the next transaction locks and checks it again.
"""

import math
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from weir._lease import now
from weir._sql import statements as sql
from weir._sql.dialects import attribute
from weir._sql.mysql_prepared import Prepared, encode

# For how long an unused session stays entered. A successor's claim waits for the named lock, and would terminate the
# session after 100 ms.
LINGER = 0.01
# Bounds the wait of the connection's next borrower, if the server does not respond to a leave in the background.
LEAVE_TIMEOUT = 1.0


class Slot:
    """One of a shard's named locks, with the sessions that have it or wait for it. Those run in turn."""

    def __init__(self, lock: str, row: bytes) -> None:
        self.lock = lock
        self.encoded_lock = encode(lock)
        self.encoded_row = row  # the owner row's name, the cluster and the token
        self.users: set[Session] = set()


class Session:
    """What the links of one connection share. It does not refer to the connection, which closes when it is dropped."""

    def __init__(self, shared: bool, query: Callable[[Any, str], object]) -> None:
        self.shared = shared  # see Guard
        self.has_settings = False  # the next two, which cannot change while the server runs
        self.survives_timeouts = False
        self.loses_xa = False
        self.holds: dict[bool, Prepared] = {}  # by whether they are parallel
        self.slot: Slot | None = None
        self.idle = 0.0  # the timeout with which it has entered
        self.lingers = False  # it is entered, and outside any transaction
        self._query = query  # the driver's own, since the guard admits only a borrower
        self._committed_at = -math.inf
        self._is_busy = False
        self._is_lent = False
        self._is_watched = False
        self._lock = threading.RLock()  # the watcher uses the connection only with this, and while it is not lent
        self._woken = threading.Event()

    def lend(self) -> None:
        with self._lock:
            self._is_lent = True
        self._is_busy = now() - self._committed_at < LINGER

    def take_back(self) -> None:
        if not self.lingers:  # it has left, or its connection is about to be discarded
            self.forget()
        self._is_lent = False
        if self._is_in_the_way():
            self._woken.set()

    def take(self, slot: Slot, idle: float) -> None:
        """Precedes a hold, and makes a session that lingers with the same lock leave at once."""
        if slot is not self.slot:
            self.forget()
            self.slot = slot
            slot.users.add(self)
            for other in slot.users - {self}:
                other._woken.set()
        self.idle, self.lingers = idle, False

    def leave_after_commit(self, connection: Any) -> None:
        """Postpones the leave if another transaction is likely, and the application cannot use the connection first."""
        self._committed_at = now()
        if self.shared or not self._is_busy or not self.slot or self._is_in_the_way():
            self.leave(connection)
            return
        if not self._is_watched:
            threading.Thread(target=self._watch, args=[connection], name="weir leave", daemon=True).start()
            self._is_watched = True
        self.lingers = True

    def leave(self, connection: Any) -> None:
        """Restores the application's settings, and releases the named lock. It would commit an open transaction."""
        if slot := self.slot:
            try:
                self._query(connection, sql.MYSQL_LEAVE.replace("${lock}", f"'{slot.lock}'"))
            finally:
                self.forget()

    def forget(self) -> None:
        if slot := self.slot:
            slot.users.discard(self)
        self.slot, self.lingers = None, False

    def end(self) -> None:
        """Precedes the close or the replacement of the server's session."""
        with self._lock:
            self.forget()
            self.has_settings = False
            self.holds = {}
        self._woken.set()

    def _is_in_the_way(self) -> bool:
        slot = self.slot
        return slot is not None and len(slot.users) > 1

    def _watch(self, connection: Any) -> None:
        pause = LINGER
        while True:
            self._woken.wait(pause)
            self._woken.clear()
            with self._lock:
                if self._is_lent:
                    pause = LINGER
                    continue
                pause = self._committed_at + LINGER - now()
                if pause <= 0 or not self.lingers or self._is_in_the_way():
                    self._is_watched = False
                    self._leave_or_close(connection)
                    return

    def _leave_or_close(self, connection: Any) -> None:
        try:
            with attribute(connection, "_read_timeout", LEAVE_TIMEOUT):
                self.leave(connection)
        except Exception:
            with suppress(Exception):  # the pool discards a closed connection
                connection.close()
