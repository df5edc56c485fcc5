"""Warns of a handler that seems to hang although it has no progress deadline, as in a request without a timeout.

The handler may only be slow, so nothing is cancelled. _sql/stuck_tasks.py does the same for coroutine functions.
"""

from weir._lease import now
from weir._shard import ERRORS_CAUGHT, Shard, ownership_of

MAX_SILENCE = 60.0
REMEDY = "give its calls a timeout, call shard.progress() during long work, or set progress_deadline"


class ThreadSilence:
    """Even an idle thread has to watch `shard.stopping`, or it could not return within the stop grace."""

    def __init__(self, shard: Shard, stop_grace: float) -> None:
        self._shard = shard
        self._limit = max(MAX_SILENCE, stop_grace)
        self._signs_of_life: object = None
        self._since = now()

    def review(self) -> None:
        ownership = ownership_of(self._shard)
        stopping = self._shard.stopping
        signs_of_life = (stopping.reads, ownership.checks, ownership.progressed_at)
        if stopping.is_awaited or signs_of_life != self._signs_of_life or not ownership.is_ready:
            self._signs_of_life = signs_of_life
            self._since = now()
            ownership.clear_stall(ThreadSilence)
        elif now() - self._since >= self._limit:
            detail = f"the handler may hang, because it neither makes progress nor tests shard.stopping; {REMEDY}"
            ownership.set_stall(ThreadSilence, ERRORS_CAUGHT, detail, self._since)
