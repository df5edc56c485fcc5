"""Tells a restore from a failover: "Restores" in docs/reference/sql-fence.md.

A dump is restored one table after another. A shard that continued as soon as Weir's tables were back would lose what
it writes to the later ones, so it waits for a person. A restore leaves another table of the same name on the same
server, whereas a failover leads to the same table, or to another server. The shard may change its owner meanwhile, so
the cluster hands the notes to the next one. If an owner dies, nobody knows how far its cursors have got, and another
table counts as a restore whatever it holds.
"""

import hashlib

from weir._errors import NotOwner
from weir._ownership import Loss
from weir._shard import Shard, ownership_of
from weir._sql.dialects import Link, TableID
from weir._sql.positions import Position

# The sequence in the note of a cursor whose owner has not stopped. No position is beyond it. The id is then the oid.
STILL_MOVING = 2**63 - 1


def identify(link: Link, table: str) -> TableID:
    return TableID(*link.query(link.identify, table=table)[0])


def _note_key(table: TableID, cursor: str) -> str:
    """Takes the name of a cursor, or nothing for the claim."""
    return hashlib.sha256(f"{cursor}/{table.database}".encode()).hexdigest()[:8]


def note(shard: Shard, table: TableID, cursor: str, reached: Position) -> None:
    if table.database:
        final = f"{table.table}.{reached.sequence}.{reached.id}"
        running = f"{table.table}.{STILL_MOVING}.{table.oid}" if cursor else final
        ownership_of(shard).notes.set(_note_key(table, cursor), final, running)


def reached_earlier(shard: Shard, table: TableID, cursor: str) -> Position:
    """Returns what was noted for an earlier table in the same database, or else zero. A rebuilt table has it too."""
    noted, *reached = map(int, (ownership_of(shard).notes.get(_note_key(table, cursor)) or "0.0.0").split("."))
    only_rebuilt = table.oid and reached == [STILL_MOVING, table.oid]
    return Position(0, 0) if noted == table.table or only_rebuilt else Position(*reached)


def replaced(link: Link, table: str) -> NotOwner:
    return park(
        link, "SHARD_TABLE_REPLACED", f"the table {table} has been dropped or replaced, as in a restore; once the "
        f"database is complete again, run `weir group resume {link.shard.group} --failed`",
    )


def park(link: Link, reason: str, detail: str) -> NotOwner:
    """Ends the ownership until a person resumes the shard, whatever the handler does with the exception."""
    return ownership_of(link.shard).lose(Loss(reason, detail, parks=True))
