"""The record that lets the action of a barrier commit only once: "Barriers" in docs/reference/sql-cursor.md."""

from typing import Any

from weir._arrival import Barrier
from weir._errors import WeirError
from weir._shard import Shard, participant_of
from weir._sql import cursor_statements as sql
from weir._sql.consumer import TABLE, create_table
from weir._sql.dialects import Link, MySQL, unreadable
from weir._sql.failures import Failure, classify

MISUSED = "BARRIER_ONCE_MISUSED"
# The names of the rows that are no barrier's record. No name of a barrier begins with a space.
INTERVAL_ROW, CHECKPOINT_PREFIX, TOKEN_ROW = " interval", " checkpoint ", " token"


def require_action(shard: Shard, barrier: Barrier) -> None:
    participant = participant_of(shard)
    if participant.action is not barrier and participant.checkpoint_action is not barrier:
        raise WeirError(MISUSED, f"this is not the action of barrier {barrier.name!r}; call once from "
                        "Config.on_barrier or on_checkpoint, with its shard and barrier")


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


def row_of(barrier: Barrier) -> str:
    """A checkpoint has a record of its own, which `has_record` does not take for a marker's."""
    if barrier._record.is_of_interval:
        return INTERVAL_ROW
    return CHECKPOINT_PREFIX + barrier.name if barrier._record.is_checkpoint else barrier.name


def record(link: Link, barrier: Barrier) -> bool:
    """Returns False if an earlier attempt has committed the record.

    It notes the attempt either way, because only the database can tell that two objects of one attempt lead to it.
    """
    facts = barrier._record
    values = {"barrier": link.literal(row_of(barrier)), "instance": facts.instance, "attempt": barrier._attempt}
    if not insert(link, values):
        if link.execute(sql.BARRIER_MARK + " AND last_sequence = ${instance}", **values) == 1:
            return False
        if not (facts.is_of_interval and link.execute(sql.CHECKPOINT_RAISE, **values) == 1):
            return _meet_other(link, barrier, values)
    if barrier.token:
        _raise_token(link, barrier)
    return True


def insert(link: Link, values: dict[str, Any]) -> bool:
    # ON DUPLICATE KEY UPDATE counts an unchanged row if the client has set CLIENT_FOUND_ROWS, as the ORMs do.
    ignore, ending = ("IGNORE ", "") if isinstance(link, MySQL) else ("", " ON CONFLICT DO NOTHING")
    return link.execute(sql.BARRIER_INSERT + ending, ignore=ignore, **values) == 1


def _meet_other(link: Link, barrier: Barrier, values: dict[str, Any]) -> bool:
    """Handles a record that is neither new, nor that of an earlier attempt."""
    if link.execute(sql.BARRIER_MARK, **values) != 1:
        raise WeirError(MISUSED, f"the action of barrier {barrier.name!r} has already called once for this database, "
                        "so a second function would never run; put all writes into one call")
    if barrier._record.is_of_interval:
        raise _stale()
    barrier._record.has_namesake = True
    return False


def _raise_token(link: Link, barrier: Barrier) -> None:
    """The fence of the shards cannot refuse a stale action, because a canceled one may still run on a current owner."""
    values = {"barrier": link.literal(TOKEN_ROW), "instance": barrier.token, "attempt": barrier._attempt}
    if not insert(link, values) and link.execute(sql.CHECKPOINT_RAISE, **values) != 1:
        raise _stale()


def _stale() -> WeirError:
    return WeirError("FENCED", "the action of a later barrier or checkpoint has committed in this database, so this "
                     "one must not")
