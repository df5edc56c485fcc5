"""Recognizes the loops around a call that poll, read a queue, retry, or run until the shard stops."""

from functools import lru_cache
from typing import NamedTuple

from weir._sql.control_flow import RAISES, RETURNS, reachable
from weir._sql.loop_code import QueueRead, cycle_through, loop_code_of
from weir._sql.paths import Path, Point, after_common_calls, order


class InnerLoop(NamedTuple):
    """A loop that repeats without taking other work, until it has a result."""

    is_retry: bool  # it sleeps, or only an exception repeats it
    ends_by_event: bool  # as a heartbeat does
    variables: set[str]


class Poll(NamedTuple):
    """A block in a loop that sleeps. Such a loop gets its work from that block, and is idle only while it sleeps."""

    block: Point
    rest: Path  # the calls that follow the block, beginning in the same function
    pauses_elsewhere: bool  # than in an inner loop around those calls

    @property
    def may_await_messages(self) -> bool:
        inner_loops = _while_loops_at(self.rest[0]) - _while_loops_at(self.block)
        return bool(inner_loops) or any(map(is_in_while_loop, self.rest[1:]))

    @property
    def is_at_row(self) -> bool:
        return _is_in_for_body(self.rest[0], self.block.position[0]) or any(map(_is_in_for_body, self.rest[1:]))


@lru_cache(maxsize=256)
def poll_before(path: Path, block: Path) -> Poll | None:
    if order(block, path) >= 0:
        return None
    theirs, ours = after_common_calls(block, path)
    callers = path[:len(path) - len(ours)]
    shares_sleeping_loop = _sleeps_around(theirs[0])
    # A poller can hang while it cleans up after the error that has ended its loop. An endless loop there is new work.
    is_cleanup = _follows_error(ours[0]) and not any(map(is_in_endless_loop, ours))
    if not is_cleanup:
        shares_sleeping_loop &= _loop_with_errors_at(ours[0])
    if not shares_sleeping_loop and not any(map(_sleeps_around, callers)):
        return None
    if is_in_loop(theirs[0]):
        pauses = shares_sleeping_loop - _loop_after(ours[0], theirs[0].position[0])
    else:
        pauses = _sleeps_around(next(filter(is_in_loop, reversed(callers))))
    return Poll(theirs[0], ours, bool(pauses))


@lru_cache(maxsize=1024)
def inner_loop_at(point: Point, after_line: int) -> InnerLoop | None:
    code = loop_code_of(point.function)
    loop = _loop_after(point, after_line)
    ends = _ends_after(point) | _loop_with_errors_at(point)
    if not _after_exits(point, loop, code.stop_tests) & ends:
        return None
    is_retry = bool(loop & code.sleeps) or not code.repeats_without_error(loop)
    ends_by_event = not _after_exits(point, loop, set(code.event_tests)) & ends
    return InnerLoop(is_retry, ends_by_event, code.names_assigned_in(loop))


def is_in_loop(point: Point) -> bool:
    return bool(_loop_at(point))


def is_in_while_loop(point: Point) -> bool:
    """Includes `async for`."""
    return bool(_while_loops_at(point))


def is_in_endless_loop(point: Point) -> bool:
    """Reports whether only an exception or a stop ends the loop."""
    loop = _loop_at(point)
    following = _after_exits(point, loop, loop_code_of(point.function).stop_tests)
    return bool(loop) and not following & _ends_after(point)


def queue_read_before(point: Point) -> int:
    """Returns the last line up to a call that reads a queue, if the loop around the call reads one, or else 0."""
    code = loop_code_of(point.function)
    lines = code.lines_of(code.queue_reads) if code.queue_reads.keys() & _loop_with_errors_at(point) else ()
    return max((line for line in lines if line <= point.position[0]), default=0)


def other_queue_read_before(point: Point) -> int:
    """Returns the line at which each pass of a loop takes an item, from a queue that the call does not read, or else 0.

    What the loop always puts back is a resource, such as a connection, with which it may then wait for work.
    """
    code = loop_code_of(point.function)
    offsets = _offsets_in_line(point)
    for queue in {read.queue for read in code.queue_reads.values()} - {read.queue for read in _reads_at(point)}:
        stores = {read.store for read in code.queue_reads.values() if read.queue == queue and read.store}
        writes = {offset for offset, name in code.queue_writes.items() if name == queue}
        line = max((line for line in code.lines_of(stores) if line < point.position[0]), default=0)
        is_optional = cycle_through(code.graph_with_errors, offsets, stores | code.loops_over_rows)
        is_kept = cycle_through(code.graph, stores & _loop_with_errors_at(point), writes)
        if line and is_kept and not is_optional:
            return line
    return 0


def returns_queue_item(point: Point) -> bool:
    """Reports whether a function may only fetch items for another job. One that awaits a reply also writes."""
    code = loop_code_of(point.function)
    return not code.queue_writes and code.returns_result_of(point.position[0])


def can_repeat_without_item(point: Point) -> bool:
    code = loop_code_of(point.function)
    avoided = code.queue_reads.keys() | code.loops_over_rows
    return bool(cycle_through(code.graph, point.function.offsets_at(point.position), avoided))


def shared_variables(point: Point) -> set[str]:
    """Returns the variables of closures that the loop around a call does not assign. Other jobs may change them."""
    code = point.function.code
    assigned = loop_code_of(point.function).names_assigned_in(_loop_with_errors_at(point))
    return {*code.co_freevars, *code.co_cellvars} - assigned


def reads_queue(point: Point) -> bool:
    return bool(_reads_at(point))


def sleeps(point: Point) -> bool:
    code = loop_code_of(point.function)
    return point.position[0] in code.lines_of(code.sleeps)


def is_iterating(point: Point, offset: int) -> bool:
    return offset in loop_code_of(point.function).for_loops


def _reads_at(point: Point) -> list[QueueRead]:
    code = loop_code_of(point.function)
    return [read for offset, read in code.queue_reads.items() if code.lines[offset] == point.position[0]]


def _sleeps_around(point: Point) -> set[int]:
    return _loop_at(point) & loop_code_of(point.function).sleeps


@lru_cache(maxsize=1024)
def _follows_error(point: Point) -> bool:
    """Reports whether only an exception leads to a call."""
    without_error = reachable(loop_code_of(point.function).graph, [0], set())
    return without_error.isdisjoint(point.function.offsets_at(point.position))


def _ends_after(point: Point) -> set[int]:
    """A loop that cleans up after an error has done its work even if the function then raises that error again."""
    return point.function.offsets_of(RETURNS + RAISES if _follows_error(point) else RETURNS)


def _after_exits(point: Point, loop: set[int], ignored_tests: set[int]) -> set[int]:
    """An exit from an `except` clause does not count, because it is no success, unless the loop is in that clause."""
    graph = loop_code_of(point.function).graph
    tests = (loop & reachable(graph, [0, min(loop, default=0)], set())) - ignored_tests
    return reachable(graph, (target for offset in tests for target in graph[offset]), loop)


@lru_cache(maxsize=1024)
def _is_in_for_body(point: Point, after_line: int = 0) -> bool:
    """Only the body returns to the head of the loop without entering the loop anew."""
    code = loop_code_of(point.function)
    offsets = point.function.offsets_at(point.position)
    heads = (head for head in code.loops_over_rows if after_line <= code.lines[head] < point.position[0])
    return any(head in cycle_through(code.graph_with_errors, offsets, {code.for_loops[head]}) for head in heads)


def _loop_after(point: Point, line: int) -> set[int]:
    """Returns the loop around a call that begins after a line, and neither takes nor awaits the next row or item."""
    code = loop_code_of(point.function)
    avoided = {offset for offset in code.graph if 0 < code.lines[offset] <= line}
    avoided |= code.loops_over_rows | code.queue_reads.keys() | code.uses_of("empty")
    return cycle_through(code.graph_with_errors, _offsets_in_line(point), avoided)


def _offsets_in_line(point: Point) -> list[int]:
    """The compiler puts a copy of a `while` loop's condition before the loop."""
    return [offset for offset, line in loop_code_of(point.function).lines.items() if line == point.position[0]]


@lru_cache(maxsize=1024)
def _while_loops_at(point: Point) -> set[range]:
    offsets = set(_offsets_in_line(point))
    return {loop for loop in loop_code_of(point.function).while_loops if not offsets.isdisjoint(loop)}


@lru_cache(maxsize=1024)
def _loop_at(point: Point) -> set[int]:
    return cycle_through(loop_code_of(point.function).graph, point.function.offsets_at(point.position), set())


@lru_cache(maxsize=1024)
def _loop_with_errors_at(point: Point) -> set[int]:
    graph = loop_code_of(point.function).graph_with_errors
    return cycle_through(graph, point.function.offsets_at(point.position), set())
