"""Limits the rows that count as handled when a poller passes them to other jobs.

During an outage with slow errors, a poller keeps claiming rows. They have no error only because they wait their turn.
"""

import sys

from weir._open_jobs import Job, Origin
from weir._sql.held_work import HeldWork
from weir._sql.job_stack import JobStack
from weir._sql.loops import is_in_endless_loop, is_in_loop, queue_read_before
from weir._sql.paths import Path, own_packages


class Handover:
    """Records the state of the failed job's function at the time of a claim."""

    def __init__(self, failed: Job, step: Path) -> None:
        self._failed = failed
        self._returns = failed.peers.returns
        packages = own_packages(step)
        own = [point for point in step if point.function.package in packages]
        is_consumer = any(is_in_endless_loop(point) or queue_read_before(point) for point in own)
        self._has_job_per_row = failed.peers.origin > Origin.SETUP and not is_consumer
        self._call_in_loop = next(filter(is_in_loop, reversed(own)), None)
        self._items = {job: self._item_of(job) for job in failed.peers.oldest()}

    def most_calls_since(self) -> int:
        """There is no limit if the jobs keep up, or if their backlog cannot be seen."""
        peers = self._failed.peers
        if self._item_of(self._failed) is not None:
            return sum(item is not None and item != self._item_of(job) for job, item in self._items.items())
        if self._has_job_per_row and self._items.keys() & peers.oldest():
            return peers.returns - self._returns
        return sys.maxsize

    def _item_of(self, job: Job) -> tuple[int, ...] | None:
        """This follows a commit, so it must not raise. A job that cannot be read counts as staying at one item."""
        try:
            return None if self._has_job_per_row else self._read_item(job)
        except Exception:
            return ()

    def _read_item(self, job: Job) -> tuple[int, ...] | None:
        """However a consumer gets its items, it has one while it is in the call that has failed before."""
        stack = JobStack(job)
        work = HeldWork.from_queue(stack)
        if not work and (call := self._call_in_loop) and call in stack.path:
            work = HeldWork(stack, call, call.position[0])
        return work.identify_item() if work else None
