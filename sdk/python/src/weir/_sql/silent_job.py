"""Decides whether a silent job hangs, from where it waits and how it was started. A consumer may be idle for hours."""

import math
from collections.abc import Iterable, Iterator

from weir._lease import now
from weir._open_jobs import Job, OpenJobs, Origin
from weir._sql import loops
from weir._sql.held_work import HeldWork
from weir._sql.job_stack import JobStack
from weir._sql.other_jobs import OtherJobs


class SilentJob:
    """One observation of a job. `polls` are those after which its stack is waiting."""

    def __init__(self, job: Job, stack: JobStack, polls: list[loops.Poll]) -> None:
        self._job = job
        self._findings = job.findings
        self._stack = stack
        self._polls = [] if stack.awaits_next_item else polls
        self._should_end = should_end(stack, job.origin)
        self._item = HeldWork.from_queue(stack)
        self._work = self._item or self._row()

    def judge(self, functions: Iterable[OpenJobs]) -> None:
        job = self._job
        findings = self._findings
        self._note_place_among_waiters()
        variables = self._work.identify() if self._work else ()
        backlog = self._stack.backlog
        has_other_work = bool(findings.hangs_at) and variables != findings.variables
        has_queue_moved = bool(findings.hangs_at) and self._shows_consumption(findings.backlog, backlog)
        if has_other_work or not findings.hangs_at:
            findings.suspected_at = now()
        findings.variables = variables
        findings.backlog = backlog
        if has_other_work:
            self._work = None
        if has_queue_moved or (has_other_work and self._item) or self._may_be_idle():
            job.note_activity()
        else:
            excused_at = max(self._excuses(functions), default=-math.inf)
            job.active_at = max(job.active_at, excused_at)
            findings.hangs_at = self._stack.place

    def _shows_consumption(self, earlier: int | None, backlog: int | None) -> bool:
        """A full queue accepts an item only after one was taken, whereas one that is joined can grow by itself."""
        if earlier is None or backlog is None:
            return False
        return backlog < earlier if self._stack.joins_queue else backlog != earlier

    def _note_place_among_waiters(self) -> None:
        ahead = self._stack.waiters_ahead
        if ahead is not None and ahead < (self._findings.waiters_ahead or 0):
            self._findings.advanced_at = now()
        self._findings.waiters_ahead = ahead

    def _row(self) -> HeldWork | None:
        if not self._stack.path or (self._stack.awaits_queue_item and not self._stack.awaits_queue_for_ever):
            return None
        if self._should_end and self._job.origin == Origin.ROWS:
            return HeldWork.from_start(self._stack)
        return next(filter(None, (HeldWork.from_poll(self._stack, poll) for poll in self._polls)), None)

    def _may_be_idle(self) -> bool:
        if self._work and self._work.can_wait_for_ever:
            return False
        if self._should_end:
            return self._stack.is_resting
        return self._stack.is_deliberate or (not self._work and all(poll.may_await_messages for poll in self._polls))

    def _excuses(self, functions: Iterable[OpenJobs]) -> Iterator[float]:
        """Yields times at which the job was not yet stuck. A loop that sleeps may also be waiting for other jobs."""
        is_retrying = self._work is not None and self._work.is_retried
        if not is_retrying:
            yield self._job.alive_at
        if self._should_end:
            yield self._job.child_progressed_at
        if is_retrying or self._stack.awaits_other_job:
            # Each attempt may be a new job.
            started_by = self._findings.suspected_at if is_retrying else math.inf
            others = self._activity_of(OtherJobs(self._job, self._stack, functions))
            yield from (time for other, time in others if other.started_at <= started_by)

    def _activity_of(self, others: OtherJobs) -> Iterator[tuple[Job, float]]:
        for job in others.awaited():
            if self._work:
                job.findings.awaited_by = self._findings
            may_supervise = self._should_end or not self._work
            if may_supervise or not JobStack(job).is_endless:
                yield job, job.silent_since
        for job in others.finite_children(Origin.SETUP if self._should_end else Origin.REPEATED):
            yield job, max(job.progressed_at, job.child_progressed_at, job.alive_at, job.peers.last_end)
        # Consumers run out of items if their poller hangs, whereas the earlier stages of a pipeline stay busy.
        is_poller = self._polls and not self._item
        if self._stack.backlog is not None or (is_poller and not others.is_task_awaited):
            yield from ((job, job.active_at) for job in others.busy_consumers())


def should_end(stack: JobStack, origin: Origin) -> bool:
    """A loop with an exit may retry one row, or read until a connection closes.

    A thread that is started repeatedly is taken for the former. Nothing can cancel it, so it should not block for long.
    """
    if origin == Origin.SETUP or stack.is_endless:
        return False
    return origin == Origin.ROWS or not stack.is_task or not any(map(loops.is_in_while_loop, stack.path))
