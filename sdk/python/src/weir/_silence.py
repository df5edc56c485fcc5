"""Warns of the hangs that no progress deadline catches, as in a request without a timeout.

The handler may only be slow, so nothing is cancelled.
"""

import math

from weir._config import Config
from weir._lease import now
from weir._open_jobs import OpenJobs
from weir._shard import ERRORS_CAUGHT, Shard, ownership_of

MAX_SILENCE = 60.0
REVIEW_JOBS_EVERY = 0.5
PROBE_EVERY = 5.0
REMEDY = (
    "give its calls a timeout and its retries a limit, call shard.progress() during long work, "
    "or set a longer progress_deadline"
)


class ThreadSilence:
    """Even an idle thread has to watch `shard.stopping`, or it could not return within the stop grace."""

    def __init__(self, shard: Shard, stop_grace: float) -> None:
        self._shard = shard
        self._limit = max(MAX_SILENCE, stop_grace)
        self._signs_of_life: object = None
        self._since = now()

    def review(self, queue_moved_at: float = 0.0) -> None:
        ownership = ownership_of(self._shard)
        stopping = self._shard.stopping
        signs_of_life = (stopping.reads, ownership.checks, ownership.progressed_at, queue_moved_at)
        if stopping.is_awaited or signs_of_life != self._signs_of_life or not ownership.is_ready:
            self._signs_of_life = signs_of_life
            self._since = now()
            ownership.clear_stall(ThreadSilence)
        elif now() - self._since >= self._limit:
            detail = f"the handler may hang, because it neither makes progress nor tests shard.stopping; {REMEDY}"
            ownership.set_stall(ThreadSilence, ERRORS_CAUGHT, detail, self._since)


class JobSilence:
    """The empty polls of a handler count as progress, even if its jobs or its other loops hang."""

    def __init__(self, shard: Shard, config: Config) -> None:
        self._ownership = ownership_of(shard)
        self._limit = max(MAX_SILENCE, config.stop_grace, config.progress_deadline or 0)
        self._reviewed_at = -math.inf
        # A shard that waits its turn at a busy pool or semaphore is not stuck. A restart would only cost it its place.
        self.queue_moved_at = -math.inf

    def review(self) -> None:
        if now() - self._reviewed_at >= REVIEW_JOBS_EVERY:
            self._reviewed_at = now()
            for jobs in self._ownership.open_jobs.copy().values():
                self._review(jobs)

    def _review(self, jobs: OpenJobs) -> None:
        oldest = jobs.oldest()
        if oldest and (pool := oldest[0].pool):
            self.queue_moved_at = max(self.queue_moved_at, pool.last_end)
        silent = [job for job in oldest if now() - job.silent_since >= self._limit / 2]
        for job in silent:
            self.queue_moved_at = max(self.queue_moved_at, job.findings.advanced_at)
            if not job.pool and now() - job.findings.probed_at >= PROBE_EVERY:
                job.findings.probed_at = now()
                jobs.probe(job)
        suspects = (job for job in silent if job.pool or job.findings.hangs_at)
        stuck = min(suspects, key=lambda job: job.active_at, default=None)
        if not stuck:
            self._ownership.clear_stall(jobs)
            return
        place = stuck.findings.hangs_at
        if place and stuck.findings.waiters_ahead is not None:
            detail = f"{jobs.name} cannot get the semaphore or lock at {place}; raise its limit, or find what holds it"
        elif place:
            detail = f"{jobs.name} may hang at {place}; {REMEDY}"
        else:
            detail = f"{jobs.name} wait for a thread; enlarge the pool, or end the jobs that occupy it"
        self._ownership.set_stall(jobs, ERRORS_CAUGHT, detail, stuck.silent_since, self._limit)
