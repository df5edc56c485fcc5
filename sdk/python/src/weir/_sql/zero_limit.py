"""Warns of a poll that keeps asking for no rows, as after a handler has lost count of its free slots.

Such a poll succeeds and finds nothing, so its shard would look idle.
"""

import math
from collections.abc import Hashable
from contextlib import suppress

from weir._lease import now
from weir._open_jobs import Job, current_job
from weir._shard import ERRORS_CAUGHT, Ownership, Shard, ownership_of
from weir._silence import MAX_SILENCE, PROBE_EVERY
from weir._sql.held_work import HeldWork
from weir._sql.job_stack import JobStack
from weir._sql.silent_job import should_end
from weir._sql.sites import call_site, describe_site, in_view
from weir._sql.streak import STREAK_LENGTH, Streak


def note_limit(shard: Shard, is_zero: bool) -> None:
    """Takes the limit of a query that the caller is about to run."""
    ownership = ownership_of(shard)
    if is_zero and not in_view():
        ownership.attachments.setdefault(_ZeroLimits, _ZeroLimits()).extend(ownership)
    elif limits := ownership.attachments.get(_ZeroLimits):
        limits.end(ownership)


class _ZeroLimits:
    """Counts by site, because another query of the shard may have a fixed limit."""

    def __init__(self) -> None:
        self._streaks: dict[Hashable, Streak] = {}
        self._examined_at = -math.inf
        self._has_busy_job = False

    def extend(self, ownership: Ownership) -> None:
        site = call_site()
        streak = self._streaks.setdefault(site, Streak(now()))
        streak.extend()
        limit = max(MAX_SILENCE, ownership.tenure.progress_deadline or 0)
        if streak.count < STREAK_LENGTH or now() - streak.since < limit:
            return
        if self._are_slots_taken(ownership):
            self.end(ownership)
            return
        detail = (
            f"the query at {describe_site(site)} keeps asking for 0 rows, although no job of the shard is at work; "
            "release a job's slot also if it fails, or skip the query if the pause is intended"
        )
        ownership.set_stall(streak, ERRORS_CAUGHT, detail, streak.since, until=streak.until)

    def end(self, ownership: Ownership) -> None:
        if self._streaks and (streak := self._streaks.pop(call_site(), None)):
            ownership.clear_stall(streak)

    def _are_slots_taken(self, ownership: Ownership) -> bool:
        """If the jobs in those slots hang, they are reported themselves."""
        if now() - self._examined_at >= PROBE_EVERY:
            self._examined_at = now()
            others = {job for jobs in ownership.open_jobs.copy().values() for job in jobs.oldest()}
            poller = current_job.get()
            while poller:
                others.discard(poller)
                poller = poller.parent
            self._has_busy_job = any(map(_may_hold_slot, others))
        return self._has_busy_job


def _may_hold_slot(job: Job) -> bool:
    """A job that has started since the slots ran out is other work, such as one beat of a heartbeat."""
    if now() - job.started_at < MAX_SILENCE / 2:
        return False
    with suppress(Exception):  # a stack that cannot be read must not fail the application's query
        stack = JobStack(job)
        is_for_rows = should_end(stack, job.origin) and not stack.is_in_poll and not stack.awaits_queue_item
        return is_for_rows or HeldWork.from_queue(stack) is not None
    return False
