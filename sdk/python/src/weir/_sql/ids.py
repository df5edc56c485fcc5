"""Checks that a table's ids continue those that a cursor has passed.

A position means something only among the ids for which it was stored. If they start again, or the program names another
table, new events lie behind the cursor. That shows in two ways. At first, the cursor is above the last id that was
issued. Once the new ids have overtaken it, only the identity of the table and its sequence is left, so each shard
stores that beside its position.

A restore or a move changes the identity too, but replaces the cursor as well. A record therefore holds only for one
`Identity.place`.
"""

import zlib
from collections.abc import Sequence

from weir._sql import cursor_statements as sql, restore
from weir._sql.consumer import BATCH, Consumer, insert_row
from weir._sql.dialects import Link
from weir._sql.events import Source
from weir._sql.horizon import Sample
from weir._sql.positions import Position

AHEAD = "SHARD_CURSOR_AHEAD"
# The shard_count of the records, which no query of positions matches.
RECORDS_COUNT = -3


def check(link: Link, consumer: Consumer, source: Source, sample: Sample, recorded: bool) -> None:
    """Must run on the probe's connection. `recorded` means that an earlier call has accepted the source's identity."""
    if consumer.highest > sample.issued and consumer.read_highest(link) > sample.issued:
        raise restore.park(
            link, AHEAD,
            f'the cursor "{consumer.name}" has passed the id {consumer.highest}, but the last that was issued for '
            f'"{source.events.table}" is {sample.issued}, so it would skip new events. If the ids have started again '
            f"on purpose, give the cursor a new name. Otherwise raise the sequence or the counter to "
            f"{consumer.highest}, and insert the events that were not handled again, with new ids. Then run "
            f"`weir group resume {link.shard.group} --failed`",
        )
    if not recorded:
        _record_identity(link, consumer, source)
    if sample.maximum > sample.issued and not sample.changed:
        raise source.events.refusal(
            f"it has the id {sample.maximum}, but the last that its sequence or counter has issued is {sample.issued}, "
            "so later events would lie behind that row. Change the row's id, or raise the sequence or the counter to "
            f"{sample.maximum}"
        )


def _checksum(text: str) -> int:
    return zlib.crc32(text.encode()) + 1


def _record_identity(link: Link, consumer: Consumer, source: Source) -> None:
    """Stores the identity, unless it has changed and the table may have new events behind the cursor."""
    def records(shards: Sequence[str]) -> dict[str, object]:
        name = f"ids:{consumer.name}:{_checksum(source.identity.place)}"
        return {"cursor": link.literal(name), "count": RECORDS_COUNT, "shards": link.literals(shards)}

    def read(shards: Sequence[str]) -> list[Position]:
        """Leaves out a record that was inserted and not yet filled."""
        return [Position(*at) for _, *at in link.query(sql.READ, **records(shards)) if at[0]]

    own = [f"{link.shard.count}/{link.shard.name}"]
    now = Position(_checksum(source.identity.objects), source.identity.version)
    earlier = read(own)
    if now in earlier:
        return
    predecessors = [f"{keys.count}/{keys.number}" for keys in consumer.predecessors]
    for first in range(0, len(predecessors), BATCH):
        earlier += read(predecessors[first:first + BATCH])
    same_objects = any(record.sequence == now.sequence for record in earlier)
    has_changed = bool(earlier) and now not in earlier
    if has_changed and source.may_have_new_events(link, consumer.highest, same_objects):
        remedy = "DELETE FROM weir_shard_cursor WHERE group_name = ${group} AND cursor_name = ${cursor}"
        raise restore.park(
            link, AHEAD,
            f'the table "{source.events.table}", or the source of its ids, is not the one that the cursor '
            f'"{consumer.name}" has followed, and has rows up to the cursor\'s id {consumer.highest}. If those are new '
            f"events, give the cursor a new name. Then run `weir group resume {link.shard.group} --failed`. If they "
            "are the events that it has handled, as after a migration that copies them, first run: "
            + link.expand(remedy, **records(own)),
        )
    insert_row(link, records(own))
    link.execute(sql.ADVANCE, new_sequence=now.sequence, new_id=now.id, **records(own))
