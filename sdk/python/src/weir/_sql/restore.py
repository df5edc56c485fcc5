"""Tells a restore from a failover: "Restores" in docs/reference/sql-fence.md.

A dump is restored one table after another. A shard that continued as soon as Weir's tables were back would lose what
it writes to the later ones, so it waits for a person. A restore leaves another table of the same name on the same
server, whereas a failover leads to the same table, or to another server. The restore of the application's tables often
makes the handler fail first, so the cluster hands the notes of a failed owner to the next.
"""

import hashlib

from weir._errors import NotOwner
from weir._shard import Loss, Shard, ownership_of
from weir._sql.dialects import Link, TableID
from weir._sql.positions import Position


def identify(link: Link, table: str) -> TableID:
    return TableID(*link.query(link.identify, table=table)[0])


def _note_key(table: TableID, cursor: str) -> str:
    """Takes the name of a cursor, or nothing for the claim."""
    return hashlib.sha256(f"{cursor}/{table.database}".encode()).hexdigest()[:8]


def note(shard: Shard, table: TableID, cursor: str, reached: Position) -> None:
    if table.database:
        ownership_of(shard).notes.set(_note_key(table, cursor), f"{table.table}.{reached.sequence}.{reached.id}")


def reached_earlier(shard: Shard, table: TableID, cursor: str) -> Position:
    """Returns what was noted for an earlier table in the same database, or else zero. A rebuilt table has it too."""
    noted, *reached = map(int, (ownership_of(shard).notes.get(_note_key(table, cursor)) or "0.0.0").split("."))
    return Position(0, 0) if noted == table.table else Position(*reached)


def replaced(link: Link, table: str) -> NotOwner:
    return park(
        link, "SHARD_TABLE_REPLACED", f"the table {table} has been dropped or replaced, as in a restore; once the "
        f"database is complete again, run `weir group resume {link.shard.group} --failed`",
    )


def park(link: Link, reason: str, detail: str) -> NotOwner:
    """Ends the ownership until a person resumes the shard, whatever the handler does with the exception."""
    return ownership_of(link.shard).lose(Loss(reason, detail, parks=True))
