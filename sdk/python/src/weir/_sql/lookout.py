"""Inspects a table of events, and finds the horizon for the transactions of one call of `consume`."""

from collections.abc import Callable
from typing import NamedTuple
from weakref import WeakKeyDictionary

from weir._errors import WeirError
from weir._lease import now
from weir._shard import Shard, ownership_of
from weir._sql import cursor_statements as sql
from weir._sql.cursor import Cursor, misused
from weir._sql.dialects import Link
from weir._sql.horizon import NO_HORIZON, Horizon, Horizons, Sighting

# How long a shard that is held back may rely on the probes of others. Only its own can explain the wait.
OWN_PROBE_AFTER = 1.0
# How long a writer may hold a cursor back before the group's health names it.
BLOCKED_AFTER = 5.0

INSPECTIONS = {
    "postgresql": f"{sql.POSTGRES_CATALOG}\n{sql.POSTGRES_INSPECT}", "mysql": sql.MYSQL_INSPECT,
    "sqlite": sql.SQLITE_INSPECT,
}


def _quoted(identifier: str) -> str:
    return '"' + identifier.replace('"', '""') + '"'


class Events(NamedTuple):
    """A table of events, perhaps with its schema, and the column of their ids. Both are a user's text."""

    table: str
    column: str

    def values(self, link: Link) -> dict[str, str]:
        qualified = "." in self.table
        schema, table = self.table.split(".", 1) if qualified else ("main", self.table)
        more = {
            "schema": _quoted(schema), "schema_text": link.literal(schema), "table": _quoted(table),
            "table_text": link.literal(table), "column": _quoted(self.column), "column_text": link.literal(self.column),
            "server": sql.SERVER,
        }
        if link.kind == "mysql" and not qualified:
            more["schema_text"] = "DATABASE()"
        if link.kind == "postgresql":
            if qualified:
                more["table"] = f"{_quoted(schema)}.{_quoted(table)}"
            more["table_text"] = link.literal(more["table"])
        return more

    def refuse(self, obstacle: str) -> None:
        if obstacle:
            raise WeirError(
                "SHARD_CURSOR_UNSAFE",
                f'a cursor cannot follow the column "{self.column}" of "{self.table}": {obstacle}. Any database can '
                "take the ids from a counter, for an integer column without a default: UPDATE event_counter SET id = "
                f"id + 1; INSERT INTO {self.table} SELECT id, ... FROM event_counter. See docs/shards/cursors.md",
            )


_horizons: WeakKeyDictionary[object, dict[Events, Horizons]] = WeakKeyDictionary()  # by Database


class Lookout:
    """Probes only after a batch has met an event above the horizon: neither idling nor a backlog reads pg_locks."""

    def __init__(self, database: object, shard: Shard, cursor: str, events: Events) -> None:
        if not all(events):
            raise misused('name the table of events and its column of ids, as in table="events", column="id"')
        self._ownership = ownership_of(shard)
        first = self._ownership.attachments.setdefault((Events, cursor), events)
        if first != events:
            raise misused(
                f'the cursor "{cursor}" already follows the column "{first.column}" of "{first.table}"; give each '
                "table its own name"
            )
        self._cursor = cursor
        self._events = events
        self._horizons = _horizons.setdefault(database, {}).setdefault(events, Horizons())
        self._kind: str | None = None  # of the database, once the table is inspected
        # The id at which the latest batch was held back, or 0. The cursor has not advanced since `_held_since`.
        self._held = 0
        self._held_since = 0.0
        self._is_missing = False  # the latest probe has found no id as high as that one

    def horizon(self, connect: Callable[[Callable[[Link], None]], None]) -> Horizon:
        """Must be called before the transaction begins, whose snapshot could otherwise be older than the probe."""
        self._is_missing = False
        if not self._kind:
            connect(self._inspect)
        elif self._needs_probe():
            connect(self._probe)
        return self._horizons.current if self._kind == "postgresql" else NO_HORIZON

    def _needs_probe(self) -> bool:
        if self._held <= self._horizons.current.id:
            return False
        return self._horizons.take_turn(now()) or now() - self._held_since >= OWN_PROBE_AFTER

    def _inspect(self, link: Link) -> None:
        for obstacle, in link.query(INSPECTIONS[link.kind], **self._events.values(link)):
            self._events.refuse(obstacle)
        if link.kind == "postgresql":
            self._horizons.join(now())
            self._probe(link)
        self._kind = link.kind

    def _probe(self, link: Link) -> None:
        """Also repeats the inspection, because a migration can change the sequence at any time."""
        version = self._horizons.version
        statement = f"{sql.POSTGRES_CATALOG}\n{sql.PROBE}"
        (obstacle, server, maximum, writers), = link.query(statement, **self._events.values(link))
        self._events.refuse(obstacle)
        self._horizons.end_probe(version, server, Sighting(maximum, frozenset(writers.split())))
        self._is_missing = maximum < self._held
        is_blocked = self._held > self._horizons.current.id and now() - self._held_since >= BLOCKED_AFTER
        if is_blocked and (writer := self._horizons.oldest_writer()):
            for name, in link.query(sql.DESCRIBE_WRITER, writer=link.literal(writer)):
                detail = f'cursor "{self._cursor}" waits for {name}, which may still commit a lower id in ' \
                    f'"{self._events.table}"; end that transaction'
                self._ownership.set_stall(self, "SHARD_CURSOR_BLOCKED", detail, self._held_since)

    def note_batch(self, cursor: Cursor) -> bool:
        """Follows a commit. Reports whether a wait has just begun, whose pauses then start again from the shortest."""
        if self._is_missing and cursor._held == self._held:  # it was read before and after the probe, so not deleted
            raise misused(
                f'take was given the id {cursor._held}, but the column "{self._events.column}" of '
                f'"{self._events.table}" has none as high; name the table that the function reads, and the column that '
                "leads its positions"
            )
        continues = bool(self._held and cursor._held) and not cursor._has_advanced
        if not continues:
            self.end_wait()
            self._held_since = now()
        self._held = cursor._held
        return bool(cursor._held) and not continues

    def end_wait(self) -> None:
        self._ownership.clear_stall(self)

    def forget(self) -> None:
        self._horizons.forget()
