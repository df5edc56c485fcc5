"""Keeps an action from committing after a crash or a failover: "Server runs" in docs/reference/sql-cursor.md.

Either can lose commits that the arrivals at a barrier describe. Within one run of a server, nothing is lost. So each
claim reads the run, arrivals carry the runs of their claims, and the action commits only if none of them is another run
of its database.

Nothing identifies a database through a failover, so runs are matched by a lineage that separate databases can share.
Their barriers must not be canceled for ever. A refusal therefore notes the newest token under the current run. All
shards then start again, and an owner with a later token cannot have seen an earlier run of this database.
"""

import hashlib
from typing import NamedTuple

from weir._arrival import Record
from weir._errors import WeirError
from weir._sql import cursor_statements as sql
from weir._sql.dialects import Link, MySQL, SQLite
from weir._sql.once import insert

# A run's id has the digests of the lineage and of the run, in so many hexadecimal digits.
LINEAGE_DIGITS, RUN_DIGITS = 6, 10


class ServerRun(NamedTuple):
    """The time from one start of a database server to its end. It is empty for SQLite."""

    id: str = ""
    started: str = ""

    def has_relative_in(self, ids: str) -> bool:
        """Reports whether the ids of an arrival include another run of the same lineage."""
        size = LINEAGE_DIGITS + RUN_DIGITS
        others = {ids[start:start + size] for start in range(0, len(ids), size)} - {self.id}
        return any(other[:LINEAGE_DIGITS] == self.id[:LINEAGE_DIGITS] for other in others)


def _expression(link: Link) -> str:
    return sql.MYSQL_RUN if isinstance(link, MySQL) else sql.SERVER + "::text"


def _refusal_row(link: Link, run: ServerRun) -> str:
    return link.literal(f" run {run.id}")


def read(link: Link) -> ServerRun:
    if isinstance(link, SQLite):
        return ServerRun()
    statement = sql.MYSQL_LINEAGE if isinstance(link, MySQL) else sql.POSTGRES_LINEAGE
    texts = link.query(statement, run=_expression(link))[0]
    lineage, run = (hashlib.sha256(text.encode()).hexdigest() for text in texts)
    return ServerRun(lineage[:LINEAGE_DIGITS] + run[:RUN_DIGITS], texts[1])


def may_have_lost(link: Link, run: ServerRun, record: Record) -> bool:
    """Reports whether a shard may have worked in an earlier run of this database. The records' table must exist."""
    suspects = [token for token, ids in record.server_runs if run.has_relative_in(ids)]
    if not suspects:
        return False
    noted = link.query(sql.BARRIER_READ, barrier=_refusal_row(link, run))
    return not noted or min(suspects) <= int(noted[0][0])


def note_refusal(link: Link, run: ServerRun, record: Record) -> None:
    """Records that the run had begun before any owner with a later token than the action knows."""
    insert(link, {"barrier": _refusal_row(link, run), "instance": 0, "attempt": record.newest_token})


def require(link: Link, run: ServerRun, name: str) -> None:
    """Raises unless the transaction, which has just written the record of that name, belongs to the run."""
    values = {"barrier": link.literal(name), "attempt": -1, "started": link.literal(run.started)}
    if run.id and link.execute(sql.BARRIER_MARK + sql.IN_ANOTHER_RUN, run=_expression(link), **values):
        # This reason is not retried. Only the next attempt of the action reads the run again.
        raise WeirError("BARRIER_ACTION_FAILED", "the database has restarted or failed over during the action")
