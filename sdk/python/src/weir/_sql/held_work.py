"""Recognizes a job that has taken a queue's item or a row, and so cannot be waiting for work."""

from weir._sql import loops
from weir._sql.job_stack import JobStack
from weir._sql.paths import Point


class HeldWork:
    """The job has taken its work in the function of `holder`, at `line`. That is 0 if it was started with its work."""

    def __init__(self, stack: JobStack, holder: Point, line: int) -> None:
        self._stack = stack
        self._holder = holder
        self._loop: loops.InnerLoop | None = None
        self._calls: list[Point] = []  # from the holder to that loop
        for point in stack.calls[stack.calls.index(holder):]:
            self._calls.append(point)
            loop = loops.inner_loop_at(point, line if point == holder else 0)
            if loop and (line or not loop.ends_by_event) and (loop.is_retry or point in stack.path):
                self._loop = loop
                break

    @staticmethod
    def from_queue(stack: JobStack) -> "HeldWork | None":
        """A queue's own `get` may be the application's code too."""
        if stack.awaits_queue_item:
            return HeldWork._from_other_queue(stack) if stack.awaits_queue_for_ever else None
        for point, callee in reversed(list(zip(stack.path, (*stack.path[1:], None)))):
            if callee and callee.function.code.co_name == "get" and loops.reads_queue(point):
                return None
            if line := loops.queue_read_before(point):
                return HeldWork(stack, point, line)
        return None

    @staticmethod
    def _from_other_queue(stack: JobStack) -> "HeldWork | None":
        """A consumer may await a reply or a pooled client. An inner loop that reads a queue is a consumer itself."""
        for point in reversed(stack.path):
            if line := loops.other_queue_read_before(point):
                return HeldWork(stack, point, line)
            if loops.is_in_while_loop(point):
                break
        return None

    @staticmethod
    def from_start(stack: JobStack) -> "HeldWork | None":
        """Takes a job that was started like that of a row."""
        may_fetch = any(map(loops.is_in_while_loop, stack.path)) or all(map(loops.returns_queue_item, stack.path))
        return None if stack.awaits_queue_item and may_fetch else HeldWork(stack, stack.path[0], line=0)

    @staticmethod
    def from_poll(stack: JobStack, poll: loops.Poll) -> "HeldWork | None":
        if poll.rest[0] not in stack.calls or any(map(loops.is_in_endless_loop, poll.rest[1:])):
            return None
        if stack.awaits_queue_item and poll.may_await_messages:
            return None
        work = HeldWork(stack, poll.rest[0], poll.block.position[0])
        return work if poll.is_at_row or (work.is_retried and poll.pauses_elsewhere) else None

    @property
    def is_retried(self) -> bool:
        return self._loop is not None and (self._loop.is_retry or self._stack.is_paused)

    @property
    def can_wait_for_ever(self) -> bool:
        """A sleep or a timeout limits only one pass of a loop. A consumer with an empty queue may await an event."""
        if self._loop or self._stack.awaits_queue_item:
            return True
        may_be_idle = loops.queue_read_before(self._holder) and loops.can_repeat_without_item(self._holder)
        return self._stack.awaits_event_for_ever and not may_be_idle

    def identify(self) -> tuple[int, ...]:
        """A busy job is found at the same call each time, but with other variables. A count of attempts is left out."""
        return tuple(identity for point in self._calls for identity in self._identities_at(point))

    def identify_item(self) -> tuple[int, ...]:
        """Stays the same while the job goes through the steps of one item."""
        return self._identities_at(self._holder)

    def _identities_at(self, point: Point) -> tuple[int, ...]:
        ignored = loops.shared_variables(point)
        if self._loop and point == self._calls[-1]:
            ignored |= self._loop.variables
        variables = self._stack.variables_at(point)
        return tuple(id(variables[name]) for name in sorted(variables.keys() - ignored))
