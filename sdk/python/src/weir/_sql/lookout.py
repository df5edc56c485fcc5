"""Finds the horizon for the transactions of one call of `consume`, and checks that no event appears behind it."""

from collections.abc import Callable
from weakref import WeakKeyDictionary

from weir._lease import now
from weir._log import log
from weir._shard import Shard, ownership_of
from weir._sql import cursor_statements as sql, ids, restore
from weir._sql.consumer import Consumer
from weir._sql.cursor import Cursor, misused
from weir._sql.dialects import Link
from weir._sql.events import Events, Source
from weir._sql.gaps import Range
from weir._sql.horizon import Horizon, Horizons, Identity, Sample

# One shard's probe also serves the others, for an eighth of the time for which they have been held back, within these
# limits. A read of pg_locks briefly blocks the server's lock manager.
SHORTEST_PROBE_PAUSE, LONGEST_PROBE_PAUSE = 0.005, 1.0
# How often a process looks for events behind the horizon, which no batch would show.
REVIEW_EVERY = 5.0
# For the migrations that no probe shows.
INSPECT_EVERY = 60.0
# How long a writer may hold a cursor back before the group's health names it.
BLOCKED_AFTER = 5.0
# The most gaps that a statement names, and the most ranges that a message lists.
GAPS_AT_ONCE, RANGES_NAMED = 100, 10
SKIPPED = "SHARD_CURSOR_SKIPPED"

Connect = Callable[[Callable[[Link], None]], None]

_horizons: WeakKeyDictionary[object, dict[Events, Horizons]] = WeakKeyDictionary()  # by Database


class Lookout:
    """The shards of a process take turns to probe: after a batch has met an event above the horizon, and to review."""

    def __init__(self, database: object, shard: Shard, consumer: Consumer, events: Events, connect: Connect) -> None:
        if not events.table or not events.column:
            raise misused('name the table of events and its column of ids, as in table="events", column="id"')
        self._ownership = ownership_of(shard)
        first = self._ownership.attachments.setdefault((Events, consumer.name), events)
        if first != events:
            raise misused(
                f'the cursor "{consumer.name}" already follows the column "{first.column}" of "{first.table}"; give '
                "each table its own name"
            )
        self._consumer = consumer
        self._events = events
        self._connect = connect
        self._source: Source | None = None
        self._inspected = 0.0
        self._is_table_safe = False
        self._reached = 0  # the shard's highest id before the latest batch
        self._exhausted = 0  # see Horizon
        self._accepted: Identity | None = None  # the ids that the shard's position is known to belong to
        # The id at which the latest batch was held back, or 0. The cursor has not advanced since `_held_since`.
        self._held = 0
        self._held_since = 0.0
        self._is_missing = False  # the latest probe has found no id as high as that one
        self._horizons = _horizons.setdefault(database, {}).setdefault(events, Horizons())
        self._horizons.join(now())

    def close(self) -> None:
        self._ownership.clear_stall(self)

    def check_again(self) -> None:
        """Makes the next batch follow an inspection and a probe of the shard's own."""
        self._source = self._accepted = None

    def refuse_unsafe_table(self) -> None:
        """Precedes the transaction that opens the cursor, which would otherwise count as progress.

        The result is of no further use, because the place depends on the cursor's table, which may not exist yet.
        """
        def inspect(link: Link) -> None:
            Source(link, self._events)

        if not self._is_table_safe:
            self._connect(inspect)
            self._is_table_safe = True

    def horizon(self) -> Horizon:
        """Must be called before the transaction begins, whose snapshot could otherwise be older than the probe."""
        self._is_missing = False
        if self._consumer.highest < self._reached:
            self._horizons.forget()
        self._reached = self._consumer.highest
        review = self._horizons.take_review(now(), REVIEW_EVERY)
        if review or self._needs_probe():
            self._connect(lambda link: self._look(link, review))
        horizon = self._horizons.current
        if horizon.identity != self._accepted:
            horizon = horizon._replace(id=0)
        self._report_blocker(horizon)
        return horizon._replace(exhausted=self._exhausted)

    def _needs_probe(self) -> bool:
        """Leaves nothing to other shards that concerns this one's own position."""
        shared = self._horizons.current
        if shared.identity != self._accepted or ids.doubts(self._horizons, self._consumer, shared.issued):
            return True
        pause = min(max((now() - self._held_since) / 8, SHORTEST_PROBE_PAUSE), LONGEST_PROBE_PAUSE)
        return self._held > shared.id and self._horizons.take_turn(now(), pause)

    def _look(self, link: Link, review: bool) -> None:
        source, sample = self._probe(link)
        ids.IDCheck(link, self._consumer, source, self._horizons, sample).run(self._accepted == source.identity)
        self._accepted, self._is_missing = source.identity, sample.maximum < self._held
        if not sample.changed:  # by yet another migration, so that the writers may be those of another table
            self._raise(link, source, sample)
        if writer := self._horizons.writer_to_describe():
            names = link.query(sql.DESCRIBE_WRITER, writer=link.literal(writer))
            self._horizons.described = (writer, names[0][0] if names else "")
        if review:
            self._review(link, source)

    def _probe(self, link: Link) -> tuple[Source, Sample]:
        """Relies on the earlier inspection only while nothing suggests a migration."""
        source = self._source if now() - self._inspected < INSPECT_EVERY else None
        if source and source.identity == self._horizons.current.identity:
            sample = source.probe(link, self._horizons.version)
            if not sample.changed and max(sample.maximum, self._consumer.highest) <= sample.issued:
                return source, sample
        source = Source(link, self._events)
        self._source, self._inspected = source, now()
        return source, source.probe(link, self._horizons.version)

    def _raise(self, link: Link, source: Source, sample: Sample) -> None:
        """Lifts the horizon as far as a sample allows. It first notes the gaps among the ids that it passes."""
        passed, gaps = self._horizons.end_probe(sample)
        runs = [passed]
        if passed.low < passed.high:  # a single id was visible to the probe
            runs, is_complete = source.runs(link, [passed])
            if not is_complete:
                passed = Range(runs[0].low, passed.high)
        gaps.end_scan(passed, runs)

    def _review(self, link: Link, source: Source) -> None:
        """Parks the shard, because only that report outlasts the worker and waits for a person.

        If the ownership has just ended for another reason, the events are left for another shard to find.
        """
        gaps = self._horizons.gaps
        unscanned, due = gaps.scanned + 1, gaps.due(now())
        late: list[Range] = []
        for first in range(0, len(due), GAPS_AT_ONCE):
            late += source.runs(link, due[first:first + GAPS_AT_ONCE])[0]
        gaps.end_review(min(source.lowest(link) or unscanned, unscanned))
        if not late or gaps is not self._horizons.gaps:
            return
        named = [str(run) for run in late]
        log.error("events have appeared behind the cursor in %r, with the ids %s", self._events.table, named)
        if len(late) > RANGES_NAMED:
            named[RANGES_NAMED:] = [f"and more up to {late[-1].high}, which the worker's log lists"]
        error = restore.park(
            link, SKIPPED,
            f'events have appeared in "{self._events.table}" after higher ids had settled, so the cursors of any shard '
            f"may have skipped them; their ids are {', '.join(named)}. Other parked shards may list more, and if the "
            "ids have started again, any row may be new. Insert the events that were not handled again, with new ids. "
            "Make each producer draw its id in the transaction that inserts the event, and then run "
            f"`weir group resume {link.shard.group} --failed`",
        )
        if (loss := self._ownership.loss()) and loss.reason == SKIPPED:
            gaps.reported(late)
        raise error

    def _report_blocker(self, horizon: Horizon) -> None:
        is_blocked = self._held > horizon.id and now() - self._held_since >= BLOCKED_AFTER
        if is_blocked and (writer := self._horizons.blocker()):
            detail = f'cursor "{self._consumer.name}" waits for {writer}, which may still commit a lower id in ' \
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
        if 0 < cursor._held <= self._exhausted:
            self.check_again()
        self._exhausted = cursor._horizon.id if cursor._offered == cursor.after else 0
        continues = bool(self._held and cursor._held) and not cursor._has_advanced
        if not continues:
            self._ownership.clear_stall(self)
            self._held_since = now()
        self._held = cursor._held
        return bool(cursor._held) and not continues
