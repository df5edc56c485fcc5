"""Inspects a table of events, and reads its ids: "The table of events" in docs/reference/sql-cursor.md."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from weir._errors import WeirError
from weir._sql import cursor_statements as sql
from weir._sql.dialects import Link
from weir._sql.gaps import Range
from weir._sql.horizon import Identity, Sample

# The most rows that a statement reads, so that a start does not scan the whole table. The highest ids are read.
SCAN_LIMIT = 100_000

INSPECTIONS = {"postgresql": sql.POSTGRES_INSPECT, "mysql": sql.MYSQL_INSPECT, "sqlite": sql.SQLITE_INSPECT}
SERVERS = {"postgresql": sql.SERVER, "mysql": "@@server_id", "sqlite": "0"}


class Events(NamedTuple):
    """A table of events, the column of their ids, and perhaps the table of their counter. All are a user's text."""

    table: str
    column: str
    counter: str = ""

    def refusal(self, obstacle: str) -> WeirError:
        return WeirError(
            "SHARD_CURSOR_UNSAFE",
            f'a cursor cannot follow the column "{self.column}" of "{self.table}": {obstacle}. '
            "See docs/shards/cursors.md",
        )


def _quoted(link: Link, identifier: str) -> str:
    quote = "`" if link.kind == "mysql" else '"'
    return quote + identifier.replace(quote, 2 * quote) + quote


class TableSQL(NamedTuple):
    """The ways in which a statement can name a table."""

    name: str
    text: str
    schema: str
    schema_text: str


def _table_sql(link: Link, name: str) -> TableSQL:
    qualified = "." in name
    schema, table = name.split(".", 1) if qualified else ("main", name)
    quoted = _quoted(link, table)
    if qualified or link.kind == "sqlite":
        quoted = f"{_quoted(link, schema)}.{quoted}"
    return TableSQL(
        quoted, link.literal(quoted if link.kind == "postgresql" and name else table), _quoted(link, schema),
        "DATABASE()" if link.kind == "mysql" and not qualified else link.literal(schema),
    )


class Source:
    """Accepts a table only if it knows what issues its ids, and that this does so in order."""

    def __init__(self, link: Link, events: Events) -> None:
        table, counter = _table_sql(link, events.table), _table_sql(link, events.counter)
        self.events = events
        self._values: dict[str, object] = {
            "table": table.name, "table_text": table.text, "schema": table.schema, "schema_text": table.schema_text,
            "counter": counter.name, "counter_text": counter.text, "counter_schema_text": counter.schema_text,
            "column": _quoted(link, events.column), "column_text": link.literal(events.column),
            "server": SERVERS[link.kind],
        }
        (obstacle, sequence, place, objects, version, relations), = self.query(link, INSPECTIONS[link.kind])
        if obstacle:
            raise events.refusal(obstacle)
        if events.counter:
            issued = sql.ISSUED_BY_COUNTER
        elif sequence:
            issued = sql.ISSUED_BY_POSTGRES if link.kind == "postgresql" else sql.ISSUED_BY_SQLITE
        else:
            raise events.refusal(
                "nothing shows that its ids become visible in order. If they come from a counter, name that table, as "
                'in counter="event_counter". Otherwise use bigserial on PostgreSQL, or INTEGER PRIMARY KEY '
                "AUTOINCREMENT on SQLite"
            )
        self.identity = Identity(place, f"{objects}/{events.column.lower()}", version)
        self._values.update(
            issued=link.expand(issued, sequence_name=sequence, **self._values), relations=relations, version=version,
        )

    def query(self, link: Link, statement: str, **more: object) -> list[tuple[Any, ...]]:
        return link.query(statement, **self._values, **more)

    def probe(self, link: Link, version: int) -> Sample:
        """Takes the version of the horizons."""
        if link.kind == "postgresql":
            (maximum, issued, server, changed, writers), = self.query(link, sql.PROBE + sql.POSTGRES_PROBE)
        else:
            (maximum, issued, server), = self.query(link, sql.PROBE)
            changed, writers = False, ""
        return Sample(int(maximum), int(issued), self.identity, server, changed, frozenset(writers.split()), version)

    def runs(self, link: Link, within: Sequence[Range]) -> tuple[list[Range], bool]:
        """Returns the ranges of consecutive ids that exist within others, in order, and whether it has the lowest."""
        ranges = " OR ".join(link.expand(sql.IN_RANGE, low=low, high=high, **self._values) for low, high in within)
        found = self.query(link, sql.RUNS, ranges=ranges, limit=SCAN_LIMIT)
        return [Range(low, high) for low, high, _ in found], sum(rows for _, _, rows in found) < SCAN_LIMIT

    def lowest(self, link: Link) -> int:
        """Returns 0 for an empty table."""
        return int(self.query(link, sql.LOWEST)[0][0])

    def may_have_new_events(self, link: Link, up_to: int, same_objects: bool) -> bool:
        """Follows a change of the identity. If only the sequence was altered, an older row cannot be new."""
        since_change = f"coalesce({link.expand(sql.SINCE_SEQUENCE_CHANGED, **self._values)}, true)"
        rows = self.query(link, sql.NEWEST_BEHIND, id=up_to, may_be_new=since_change if same_objects else "true")
        return any(may_be_new for may_be_new, in rows)
