"""Checks that a table's ids continue those that a cursor has passed.

A position means something only among the ids for which it was stored. If they start again, or the program names another
table, new events lie behind the cursor. That shows in two ways. At first, the cursor is above the last id that was
issued. Once the new ids have overtaken it, only the identity of the table and its sequence is left, so each shard
stores that in a record beside its position.

All shards with the same record are judged by the highest of their positions. One that went on alone would handle new
events, which the remedy, a new cursor, would then repeat.

A restore or a move changes the identity too, but replaces the cursor as well. A record therefore holds only for one
`Identity.place`.
"""

import math
import zlib
from typing import NoReturn

from weir._sql import cursor_statements as sql, restore
from weir._sql.consumer import Consumer, insert_row
from weir._sql.dialects import Link
from weir._sql.events import Source
from weir._sql.horizon import Horizons, Sample
from weir._sql.positions import Position


def doubts(horizons: Horizons, consumer: Consumer, issued: int) -> bool:
    """Reports whether the cursor may be above an issued id. It is cheap, and `IDCheck` then finds out."""
    return max(horizons.bounds.get(consumer.name, math.inf), consumer.highest) > issued


def _checksum(text: str) -> int:
    return zlib.crc32(text.encode()) + 1


class IDCheck:
    """Follows a probe, on the same connection."""

    def __init__(self, link: Link, consumer: Consumer, source: Source, horizons: Horizons, sample: Sample) -> None:
        self._link = link
        self._consumer = consumer
        self._source = source
        self._horizons = horizons
        self._sample = sample
        self._now = Position(_checksum(source.identity.objects), source.identity.version)  # as a record has it
        self._records = link.literal(f"ids:{consumer.name}:{_checksum(source.identity.place)}")

    def run(self, recorded: bool) -> None:
        """`recorded` means that an earlier check has accepted the source's identity."""
        sample = self._sample
        if not recorded:
            self._record()
        if doubts(self._horizons, self._consumer, sample.issued):
            self._refuse_ahead(self._now)
        self._horizons.bounds[self._consumer.name] = sample.issued
        if sample.maximum > sample.issued and not sample.changed:
            raise self._source.events.refusal(
                f"it has the id {sample.maximum}, but the last that its sequence or counter has issued is "
                f"{sample.issued}, so later events would lie behind that row. Change the row's id, or raise the "
                f"sequence or the counter to {sample.maximum}"
            )

    def _record_of(self, count: int, shard: str) -> dict[str, object]:
        """The count of a record is negative, so no query of positions matches it."""
        return {"cursor": self._records, "count": -3 - count, "shards": self._link.literal(shard)}

    def _read(self, which: dict[str, object]) -> list[Position]:
        """Leaves out a record that was inserted and not yet filled."""
        return [Position(*at) for _, *at in self._link.query(sql.READ, **which) if at[0]]

    def _record(self) -> None:
        """Stores the identity, unless it has changed and the table may have new events behind the cursor."""
        link, now = self._link, self._now
        own = self._record_of(link.shard.count, link.shard.name)
        earlier = self._read(own)
        if now in earlier:
            return
        predecessor, _ = self._consumer.furthest
        if predecessor.count:
            earlier += self._read(self._record_of(predecessor.count, str(predecessor.number)))
        if earlier and now not in earlier:
            highest = self._refuse_ahead(earlier[0])
            if self._source.may_have_new_events(link, highest, earlier[0].sequence == now.sequence):
                table = f'the table "{self._source.events.table}"'
                self._park(highest, f"{table}, or the source of its ids, has been replaced or rebuilt since")
        insert_row(link, own)
        link.execute(sql.ADVANCE, new_sequence=now.sequence, new_id=now.id, **own)

    def _refuse_ahead(self, record: Position) -> int:
        """Returns the highest id of the shards with a record. They have gone on since the probe, so it reads both."""
        (highest, issued), = self._source.query(
            self._link, sql.HIGHEST, cursor=self._link.literal(self._consumer.name), records=self._records,
            sequence=record.sequence, id=record.id,
        )
        highest = max(int(highest), self._consumer.furthest[1].leading)
        if highest > issued:
            self._park(highest, f'the last id that was issued for "{self._source.events.table}" is {issued}')
        return int(highest)

    def _park(self, highest: int, cause: str) -> NoReturn:
        self._horizons.bounds[self._consumer.name] = math.inf  # every other shard of the process then checks for itself
        remedy = "DELETE FROM weir_shard_cursor WHERE group_name = ${group} AND cursor_name = ${cursor}"
        raise restore.park(
            self._link, "SHARD_CURSOR_AHEAD",
            f'the cursor "{self._consumer.name}" has passed the id {highest}, but {cause}, so it could skip new '
            f"events. Before `weir group resume {self._link.shard.group} --failed`, look at the rows up to that id. If "
            "all are new events, give the cursor a new name, which handles every row. Otherwise make sure that the "
            f"sequence or the counter is at {max(highest, self._sample.maximum)} or above, insert any new ones again, "
            "and run: "
            + self._link.expand(remedy, cursor=self._records),
        )
