"""Reads and advances the rows of one cursor, for one call of `consume`."""

import math
import re
import secrets
from collections.abc import Callable, Sequence

from weir._errors import NotOwner, describe
from weir._keys import Keys
from weir._shard import Shard, ownership_of
from weir._sql import cursor_statements as sql, restore
from weir._sql.cursor import Cursor, misused
from weir._sql.dialects import DDLForbidden, Link, MySQL, PostgreSQL, TableID, unreadable
from weir._sql.failures import Failure, classify, is_missing_table
from weir._sql.horizon import Horizon
from weir._sql.positions import NO_ROW, Inherited, Position

TABLE = "weir_shard_cursor"
NAME = r"[A-Za-z0-9_.-]{1,64}"
# Limits the rows that one statement names.
BATCH = 500
# Stands for a cursor that has rows but no origin. It is not random, so that a backup from that time still has it.
ORIGIN_OF_RELEASE_050 = "0"
# An administrator who accepts a loss inserts this. One statement thus serves all shards, whose origins may differ.
ANY_ORIGIN = "any"
# These precede a schedule's name in the database and in the cluster's list.
JOB_STORED, JOB_LISTED = "job:", "-job."


class Moved(Exception):
    """A concurrent transaction or a restore has changed the cursor, so this one must roll back."""


class Unreadable(Exception):
    """The table is probably missing, and a transaction cannot create it."""


def create_table(link: Link) -> str | None:
    """Describes the result, or returns None after a conflict.

    PostgreSQL can reject one of two concurrent creations, so the next read decides whether this has worked.
    """
    options, text = (sql.MYSQL_OPTIONS, sql.MYSQL_TEXT) if isinstance(link, MySQL) else ("", "text")
    # Accounts with schemas of their own would otherwise share the fence, but not the cursor.
    statement = sql.BESIDE_FENCE if isinstance(link, PostgreSQL) else "${create}"
    try:
        link.define(statement, create=link.expand(sql.TABLE + options, text=text))
    except Exception as error:
        if classify(error) == Failure.REFUSED or isinstance(error, DDLForbidden):
            return describe(error)
        if classify(error) != Failure.CONFLICT:
            raise
        return None
    return "its creation has succeeded"


def insert_row(link: Link, which: dict[str, object]) -> None:
    present = "DUPLICATE KEY UPDATE last_id = last_id" if isinstance(link, MySQL) else "CONFLICT DO NOTHING"
    link.execute(f"{sql.INSERT} ON {present}", **which)


class Consumer:
    def __init__(self, name: str, is_schedule: bool = False) -> None:
        if not re.fullmatch(NAME, name):
            raise misused(f"{name!r} cannot name a cursor; use 1 to 64 letters, digits, dots, hyphens or underscores")
        self._is_schedule = is_schedule
        self.name = JOB_STORED + name if is_schedule else name
        self._listed_as = JOB_LISTED + name if is_schedule else f".{name}"
        self._use: tuple[str, str] | None = None  # the listed name and the committed origin
        self._loss_accepted = False
        self.used = False  # by the shard, before the latest transaction has read the rows
        # These rows have no writer while the owner can commit, because its claim has fenced them.
        self._inherited: Inherited | None = None
        self._expected: Position | None = None  # in the shard's own row
        self._table = TableID("", 0)  # as of the same time
        self._creation: str | None = None  # the result of create_table
        self._new_origin = secrets.token_hex(8)

    @property
    def is_open(self) -> bool:
        """Whether a transaction has read the rows, and nothing has outdated them since."""
        return self._inherited is not None

    @property
    def furthest(self) -> tuple[Keys, Position]:
        """The inherited row with the highest position. Its count is 0 if there is none."""
        return self._inherited.furthest if self._inherited else NO_ROW

    @property
    def highest(self) -> int:
        """The highest id that any of the shard's keys has reached."""
        return max(self._expected or Position(), self.furthest[1]).leading

    def create_table(self, link: Link) -> None:
        self._creation = create_table(link)

    def handle(self, link: Link, horizon: Horizon, function: Callable[[Cursor], object] | None) -> Cursor | None:
        """Runs in a fenced transaction. Returns None if that has only read or inserted the cursor's rows."""
        self.used = bool(ownership_of(link.shard).cursors.origin(self._listed(link)))
        stored, expected = self._read_own(link), self._expected
        if stored is None or stored != expected:
            self._inherited = None  # a restore may have changed the other rows too
        self._expected = stored
        if expected and (stored is None or stored < expected):
            raise Moved  # the horizon may be from before that restore
        if not self._inherited and not self._has_origin(link):
            return None  # the origin commits before the cluster learns of it
        if stored is None:
            insert_row(link, self._own(link))
            return None  # the row commits first, because the function could roll it back with SQLAlchemy
        self._inherited = self._inherited or self._open(link, stored)
        cursor = Cursor(link.shard.keys, self._inherited, stored, horizon)
        if self._is_schedule and self.used and not cursor.after.id and not self._loss_accepted:
            raise self._lost_position(link)
        self.note(link.shard, cursor.after)
        if not function:
            return None
        function(cursor)
        cursor._end()
        last = cursor._last
        if not cursor._has_advanced:
            return cursor
        self._verify_inherited(link, self._inherited, stored)
        self._expected = last
        positions = {"sequence": stored.sequence, "id": stored.id, "new_sequence": last.sequence, "new_id": last.id}
        # MySQL's replicas could evaluate a condition on the server again, with another result.
        same_server = sql.SAME_SERVER if horizon.server and isinstance(link, PostgreSQL) else ""
        statement = sql.ADVANCE + sql.UNCHANGED + same_server
        if not link.execute(statement, **self._own(link), **positions, server=sql.SERVER, started=horizon.server):
            raise Moved
        return cursor

    def note(self, shard: Shard, committed: Position) -> None:
        """The cluster learns of a schedule only after its start, so one that it knows must have a position."""
        restore.note(shard, self._table, self.name, committed)
        if self._use and (committed.id or not self._is_schedule):
            ownership_of(shard).cursors.note(*self._use)

    def position_of(self, link: Link, name: str) -> Position:
        """Reads the shard's own row of another cursor. Returns zero if there is none."""
        which = self._own(link)
        which["cursor"] = link.literal(name)
        rows = link.query(sql.READ, **which)
        return Position(*rows[0][1:]) if rows else Position()

    def _open(self, link: Link, stored: Position) -> Inherited:
        """Parks the shard if a restore has taken the cursor back."""
        inherited, self._table = self._inherit(link), restore.identify(link, TABLE)
        if max(stored, inherited.lowest) < restore.reached_earlier(link.shard, self._table, self.name):
            raise restore.replaced(link, TABLE)
        return inherited

    def _verify_inherited(self, link: Link, inherited: Inherited, stored: Position) -> None:
        """Checks the rows that have let the transaction skip events. Once the own row has passed them, there are none.

        A restore can rewind them, and yet leave the claim and the shard's own row as they are.
        """
        ahead = [
            link.expand(sql.SAME_ROW, count=keys.count, shards=f"'{keys.number}'", sequence=at.sequence, id=at.id)
            for keys, at in inherited.rows.items() if at > stored
        ]
        for first in range(0, len(ahead), BATCH):
            part = ahead[first:first + BATCH]
            if len(link.query(sql.READ_SAME, same_rows=" OR ".join(part), **self._own(link))) != len(part):
                self._inherited = None
                raise Moved

    def _listed(self, link: Link) -> str:
        """Names the cursor for the cluster, with the kind of database: a group may start afresh at another kind."""
        return link.kind + self._listed_as

    def _values(self, link: Link, count: int, shards: Sequence[str] = ()) -> dict[str, object]:
        return {"cursor": link.literal(self.name), "count": count, "shards": link.literals(shards)}

    def _own(self, link: Link) -> dict[str, object]:
        return self._values(link, link.shard.count, [link.shard.name])

    def _read_own(self, link: Link) -> Position | None:
        try:
            rows = link.query(sql.READ, **self._own(link))
        except Exception as error:
            if classify(error) != Failure.REFUSED:
                raise
            origin = ownership_of(link.shard).cursors.origin(self._listed(link))
            if origin and is_missing_table(error):
                raise self._lost(link) from error
            if self._inherited:
                raise
            if not origin and self._creation is None:  # an empty table would be in the way of a lost one's restore
                raise Unreadable from error
            raise unreadable(TABLE, error, self._creation or "the shard has used it before") from error
        return Position(*rows[0][1:]) if rows else None

    def _has_origin(self, link: Link) -> bool:
        """Verifies or chooses the origin, and returns False if it had to insert that row; see the cursor's format."""
        cursors = ownership_of(link.shard).cursors
        # An origin is inserted before any other row, so this order cannot take a new cursor for one of release 0.5.0.
        has_rows = bool(link.query(sql.ANY_ROW, **self._own(link)))
        stored = [origin for origin, in link.query(sql.ORIGINS, **self._own(link))]
        found = stored or [ORIGIN_OF_RELEASE_050] * has_rows
        origin = cursors.origin(self._listed(link))
        self._loss_accepted = ANY_ORIGIN in found
        if origin and origin not in found and not self._loss_accepted:
            raise self._lost(link)
        origin = origin or (found[0] if found else self._new_origin)
        if origin not in stored:
            insert_row(link, self._values(link, -1, [origin]))
            return False
        self._use = self._listed(link), origin
        return True

    def _lost_position(self, link: Link) -> NotOwner:
        statement = (
            "UPDATE weir_shard_cursor SET last_id = MILLISECONDS "
            "WHERE group_name = ${group} AND cursor_name = ${cursor} AND shard_count = ${count} AND shard = ${shards}"
        )
        return restore.park(
            link, "SHARD_CURSOR_LOST",
            f'the shard has begun the schedule "{self.name}", but the database no longer has its position; set that '
            "to the end of the last handled period, in milliseconds since 1970, before "
            f"`weir group resume {link.shard.group} --failed`. To do so, run: "
            + link.expand(statement, **self._own(link)),
        )

    def _lost(self, link: Link) -> NotOwner:
        statement = "INSERT INTO weir_shard_cursor VALUES (${group}, ${cursor}, ${count}, ${shards}, 0, 0)"
        return restore.park(
            link, "SHARD_CURSOR_LOST",
            f'the shard has used the cursor "{self.name}", which the database no longer has; restore the table '
            f"{TABLE}, or wait for a restore that is under way, and then run "
            f"`weir group resume {link.shard.group} --failed`. "
            "To handle all events again on purpose, rename the cursor before that, or apply the output of "
            "`weir sql ddl`, grant access again, and run: "
            + link.expand(statement, **self._values(link, -1, [ANY_ORIGIN])),
        )

    def _inherit(self, link: Link) -> Inherited:
        """Jumps from one count to the next in the index, and so reads no row of an unrelated shard."""
        own = link.shard.keys
        rows: dict[Keys, Position] = {}
        count = 0
        while own.count and (found := link.query(sql.NEXT_COUNT, **self._values(link, count))):
            count = found[0][0]
            if count == own.count:
                continue
            stride = math.gcd(own.count, count)
            names = [str(number) for number in range(own.number % stride, count, stride)]
            for first in range(0, len(names), BATCH):
                for name, *at in link.query(sql.READ, **self._values(link, count, names[first:first + BATCH])):
                    rows[Keys(int(name), count)] = Position(*at)
        return Inherited(own, rows)
