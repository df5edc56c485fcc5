"""Tells a restore from a failover: "Restores" in docs/reference/sql-fence.md.

A dump is restored one table after another. A shard that continued as soon as Weir's tables were back would lose what
it writes to the later ones, so it waits for a person. A restore leaves another table of the same name on the same
server, whereas a failover leads to the same table, or to another server. The restore of the application's tables often
makes the handler fail first, so a retry continues from the notes of the failed owner.
"""

from weir._errors import NotOwner
from weir._shard import Loss, ownership_of
from weir._sql.dialects import Link, TableID


def identify(link: Link, table: str) -> TableID:
    """Parks the shard if the table is missing."""
    for server, name in link.query(link.identify, table=table):
        return TableID(server, name)
    raise replaced(link, table)


def check_same(link: Link, table: str, earlier: TableID | None) -> None:
    """Is for an owner whose rows have gone back."""
    found = identify(link, table)
    if earlier and found.replaces(earlier):
        raise replaced(link, table)


def replaced(link: Link, table: str) -> NotOwner:
    return park(
        link, "SHARD_TABLE_REPLACED", f"the table {table} has been dropped or replaced, as in a restore; once the "
        f"database is complete again, run `weir group resume {link.shard.group}`",
    )


def park(link: Link, reason: str, detail: str) -> NotOwner:
    """Ends the ownership until a person resumes the shard, whatever the handler does with the exception."""
    return ownership_of(link.shard).lose(Loss(reason, detail, parks=True))
