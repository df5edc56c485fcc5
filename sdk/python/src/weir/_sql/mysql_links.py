"""The fenced transactions of MySQL and MariaDB, on a connection of PyMySQL.

The server can end a transaction, and so release the owner row, while the session goes on. The invariant is that a
statement or the commit is sent only if the server's transaction is still the one that has held the row. So the guard
asks `refusal` before each statement, and passes each error to `note_error`.
"""

import math
import secrets
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress

from weir._contexts import NOTHING
from weir._errors import WeirError, clip, describe
from weir._shard import Shard, ownership_of
from weir._sql import mysql_filter, statements as sql
from weir._sql.dialects import SLOTS, MySQL
from weir._sql.failures import RolledBack, read_only_server, rolled_back
from weir._sql.mysql_prepared import LONGLONG, TOO_MANY_STATEMENTS, VAR_STRING, Prepared, command, encode
from weir._sql.mysql_session import Session, Slot
from weir._sql.sockets import input_check

# Flags of the protocol, for a session's status and for a client's capabilities.
IN_TRANSACTION, AUTOCOMMIT = 1, 2
MULTI_STATEMENTS = 1 << 16


class PyMySQLLink(MySQL):
    """Sends only the statements that cannot end a transaction except by failing."""

    session: Session  # from the guard
    ended: RolledBack | None = None  # says why the transaction may have been rolled back
    _is_open = False
    _is_sent = False  # the short hold, whose response is still unread

    def _describe(self, shard: Shard) -> None:
        super()._describe(shard)
        self._values["locking"] = "LOCK IN SHARE MODE" if self.owner.parallel else "FOR UPDATE"

    def refusal(self, text: str) -> RolledBack | None:
        if word := mysql_filter.may_end(text, bool(self.connection.client_flag & MULTI_STATEMENTS)):
            return RolledBack(
                "SHARD_STATEMENT_REFUSED",
                f"on MySQL, the statement that begins with {clip(word, 40)!r} could end the transaction unnoticed, so "
                "it was not sent, and nothing is committed; run DDL outside the block, write DELETE in place of "
                "TRUNCATE and SELECT in place of DO, set neither autocommit nor unique_checks, or pass xa=True to the "
                "Database for CALL and other statements that do not commit",
            )
        return None

    def note_error(self, error: Exception, state: str) -> None:
        """A closed connection is left to the driver's errors, which allow a retry."""
        if not self._is_open or self.ended or not self.connection.open:
            return
        if not mysql_filter.survives(error.args[0] if error.args else 0, state, self.session.survives_timeouts):
            self.ended = rolled_back(f"the database has rolled back, or may have, after {clip(describe(error), 200)}")

    def _count(self, text: str) -> int:
        """A cursor would cost about as much as the round trip."""
        return int(self.connection.query(text))

    @contextmanager
    def claiming(self) -> Iterator[None]:
        self.session.leave(self.connection)
        with super().claiming():
            yield

    def transacting(self) -> AbstractContextManager[None]:
        return NOTHING  # the hold turns autocommit off

    def send_hold(self, idle: float) -> None:
        """Sends the short hold if the session is still entered, and need not wait for the slot."""
        session, previous = self.session, self.session.slot
        if self.read_only or not previous or not session.lingers or session.idle != idle:
            return
        slot = self._choose_slot()
        if slot is not previous and slot.users:
            return
        if hold := session.holds.get(self.owner.parallel) or self._prepare_hold():
            self.is_dirty = self._is_sent = True
            session.take(slot, idle)
            hold.send(self.connection, slot.encoded_lock + previous.encoded_lock + slot.encoded_lock + slot.encoded_row)

    def hold(self, idle: float) -> bool:
        """If the short hold fails, the full one waits for the slot, or finds the cause."""
        self._has_input = input_check(lambda: int(self.connection._sock.fileno()))
        if self._is_sent:
            self._is_sent = False
            Prepared.receive(self.connection)
            held = self._is_held() or self._enter(idle)
        else:
            if self.is_dirty:  # a session's previous transaction has failed to leave, so the next statement must fail
                self.connection.close()
            self.is_dirty = True
            held = self._enter(idle)
        self._is_open = True  # after an error above, the state is unknown, and the connection is discarded
        return held

    def _choose_slot(self) -> Slot:
        attached, key = ownership_of(self.shard).attachments, (Slot, self.owner.table.database)
        slots: list[Slot] = attached.get(key) or attached.setdefault(key, self._read_slots())  # for all of its pools
        if not self.owner.parallel:
            return slots[0]
        own = self.session.slot
        return own if own and own in slots else min(slots, key=lambda slot: len(slot.users))

    def _read_slots(self) -> list[Slot]:
        """Saves each transaction the server's hashing."""
        locks = (self._lock(self._values["owner_row"], self.shard.token, slot) for slot in range(SLOTS))
        names, = self.query("SELECT ${columns}", columns=", ".join(f"{lock} AS s{n}" for n, lock in enumerate(locks)))
        cluster = ownership_of(self.shard).tenure.cluster
        row = encode(self.owner_row.encode().hex(), cluster.encode().hex(), self.shard.token)
        return [Slot(name, row) for name in names]

    def _prepare_hold(self) -> Prepared | None:
        """Parsing would take a third of the server's time for the hold."""
        try:
            hold = Prepared(self.connection, self.expand(sql.MYSQL_HOLD_AGAIN), *[VAR_STRING] * 5, LONGLONG)
        except Exception as error:
            if error.args[:1] != (TOO_MANY_STATEMENTS,):
                raise
            return None
        return self.session.holds.setdefault(self.owner.parallel, hold)

    def _enter(self, idle: float) -> bool:
        session = self.session
        session.leave(self.connection)
        if not session.has_settings:
            (rolls_back, loses_xa), = self.query(sql.MYSQL_SETTINGS)
            session.survives_timeouts, session.loses_xa = not int(rolls_back), bool(int(loses_xa))
            session.has_settings = True
        if not self.read_only:
            slot = self._choose_slot()
            session.take(slot, idle)
            self._values = {**self._values, "lock": f"'{slot.lock}'", "idle": str(math.ceil(idle) or "@@wait_timeout")}
        return self._begin()

    def _is_held(self) -> bool:
        """A hold reports its result through the session's status, which saves the round trip of a query.

        If it fails, it turns autocommit on. That also releases the row, which InnoDB locks even for another token.
        """
        return bool(self.connection.server_status & (IN_TRANSACTION | AUTOCOMMIT) == IN_TRANSACTION)

    def _begin(self) -> bool:
        if self.read_only:
            self.execute("START TRANSACTION READ ONLY")
            return True
        # PyMySQL does not know whether a query of a pool's listener has begun a transaction, with an older snapshot.
        if self.session.shared or self.connection.get_autocommit():
            self.execute("START TRANSACTION")
        self.execute(f"{sql.MYSQL_ENTER} {sql.MYSQL_HOLD}")
        if self._is_held():
            return True
        if self.query("SELECT ${read_only}")[0][0]:
            raise read_only_server()
        return False

    def _verify(self) -> bool:
        """Input is an unread result, or the end of the session. A COMMIT that met it would have an unknown outcome."""
        is_idle = self.connection.open and not self._has_unread_result() and not self._has_input()
        if not is_idle:
            self.execute("DO 0")
        if self.ended:
            raise self.ended
        return True

    def _has_unread_result(self) -> bool:
        result = self.connection._result
        return bool(result and (result.unbuffered_active or result.has_next))

    def commit(self) -> None:
        command(self.connection, sql.MYSQL_COMMIT)
        self._finish(may_linger=not self.read_only)

    def rollback(self) -> None:
        if self._is_open:
            self._is_open, self.ended = False, None
            self._roll_back()

    def _roll_back(self) -> None:
        self._count(sql.MYSQL_ROLLBACK)
        self._finish()

    def _finish(self, may_linger: bool = False) -> None:
        self._is_open = False
        try:
            if may_linger:
                self.session.leave_after_commit(self.connection)
            else:
                self.session.leave(self.connection)
        except Exception:
            return  # the outcome is settled, and a dirty connection is discarded
        self.is_dirty = False


class XALink(PyMySQLLink):
    """Runs an XA transaction, which only a statement with its random id can end, so procedures are safe too."""

    def refusal(self, text: str) -> RolledBack | None:
        return None

    def _begin(self) -> bool:
        if self.session.loses_xa:  # see CheckXA in Go
            raise WeirError(
                "SHARD_CONNECTION_UNSUPPORTED",
                "MariaDB with a binary log can take back a committed XA transaction when it crashes; remove xa=True, "
                "and replace each CALL with the procedure's statements or with a stored function",
            )
        self._values = {**self._values, "xid": f"'weir-{secrets.token_hex(16)}'"}  # unique in the whole server
        try:
            self._start()
        except Exception as error:
            if error.args[:1] not in ((1400,), (1568,)):
                raise
            self.connection.commit()  # a pool's listener has begun a transaction, which BEGIN would commit too
            self._start()
        if self.read_only:
            return True
        self.execute(f"{sql.MYSQL_ENTER} {sql.MYSQL_HOLD_IN_XA}")
        (held, read_only), = self.query(sql.MYSQL_HELD_IN_XA)
        if read_only:  # the lock can succeed there
            raise read_only_server()
        return bool(held)

    def _start(self) -> None:
        if self.read_only:
            self.execute("SET TRANSACTION READ ONLY")
        self.execute("XA START ${xid}")

    def _verify(self) -> bool:
        """Only this statement tells of a rollback that a procedure hides. MariaDB would still accept the commit."""
        self.execute("XA END ${xid}")
        return True

    def commit(self) -> None:
        self.execute("XA COMMIT ${xid} ONE PHASE")
        self._finish()

    def _roll_back(self) -> None:
        with suppress(Exception):  # it has been sent before, or the server has rolled back
            self._verify()
        self.execute("XA ROLLBACK ${xid}")
        self._finish()
