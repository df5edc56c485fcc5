"""The record that lets the action of a barrier commit only once: "Barriers" in docs/reference/sql-cursor.md."""

from weir._arrival import Barrier
from weir._errors import WeirError
from weir._shard import Shard, participant_of
from weir._sql import cursor_statements as sql
from weir._sql.consumer import TABLE, create_table
from weir._sql.dialects import Link, MySQL, unreadable
from weir._sql.failures import Failure, classify

MISUSED = "BARRIER_ONCE_MISUSED"


def require_action(shard: Shard, barrier: Barrier) -> None:
    if participant_of(shard).action is not barrier:
        raise WeirError(MISUSED, f"this is not the action of barrier {barrier.name!r}; call once from "
                        "Config.on_barrier, with its shard and barrier")


def prepare(link: Link) -> None:
    """Creates the table if it is missing. Each statement must commit by itself."""
    if _obstacle(link):
        creation = create_table(link)
        if error := _obstacle(link):
            raise unreadable(TABLE, error, creation or "its creation has met a conflict") from error


def _obstacle(link: Link) -> Exception | None:
    try:
        link.query(sql.ANY_ROW, cursor="''")
    except Exception as error:
        if classify(error) != Failure.REFUSED:
            raise
        return error
    return None


def has_record(link: Link, name: str) -> bool:
    prepare(link)
    return bool(link.query(sql.BARRIER_READ, barrier=link.literal(name)))


def record(link: Link, barrier: Barrier) -> bool:
    """Returns False if an earlier attempt has committed the record.

    It notes the attempt either way, because only the database can tell that two objects of one attempt lead to it.
    """
    values = {"barrier": link.literal(barrier.name), "instance": barrier._record.instance, "attempt": barrier._attempt}
    # ON DUPLICATE KEY UPDATE counts an unchanged row if the client has set CLIENT_FOUND_ROWS, as the ORMs do.
    ignore, ending = ("IGNORE ", "") if isinstance(link, MySQL) else ("", " ON CONFLICT DO NOTHING")
    if link.execute(sql.BARRIER_INSERT + ending, ignore=ignore, **values) == 1:
        return True
    if link.execute(sql.BARRIER_MARK + " AND last_sequence = ${instance}", **values) == 1:
        return False
    if link.execute(sql.BARRIER_MARK, **values) != 1:
        raise WeirError(MISUSED, f"the action of barrier {barrier.name!r} has already called once for this database, "
                        "so a second function would never run; put all writes into one call")
    barrier._record.has_namesake = True
    return False
