"""Recognizes in bytecode the loops that poll, read a queue, or run until the shard stops."""

import dis
import inspect
from collections.abc import Iterable, Iterator
from functools import cached_property, lru_cache

from weir._sql.control_flow import RETURNS, Function, reachable
from weir._sql.paths import Path, Point, after_common_calls, order


@lru_cache(maxsize=256)
def follows_poll(path: Path, block: Path) -> bool:
    """Reports whether a path follows a block in a loop that sleeps, and is in no inner loop that may wait for work.

    Such a loop gets its work from that block, and is idle only while it sleeps.
    """
    if order(block, path) >= 0:
        return False
    theirs, ours = after_common_calls(block, path)
    if _while_loops_at(ours[0]) - _while_loops_at(theirs[0]) or any(map(is_in_while_loop, ours[1:])):
        return False
    callers = path[:len(path) - len(ours)]
    return any(map(_is_in_sleeping_loop, callers)) or all(map(_is_in_sleeping_loop, (theirs[0], ours[0])))


def is_in_loop(point: Point) -> bool:
    return bool(_loop_at(point))


def is_in_while_loop(point: Point) -> bool:
    """Includes `async for`."""
    return bool(_while_loops_at(point))


def is_in_endless_loop(point: Point) -> bool:
    """Reports whether only an exception or a stop ends the loop."""
    code = _code_of(point.function)
    loop = _loop_at(point)
    exits = (target for offset in loop - code.stop_tests for target in code.graph[offset])
    return bool(loop) and not reachable(code.graph, exits, loop) & point.function.offsets_of(RETURNS)


def handles_item(point: Point) -> bool:
    """Reports whether a call follows a read of a queue in the same loop."""
    reads = _code_of(point.function).queue_reads & _loop_at(point)
    return any(line < point.position[0] for line in _lines(point.function, reads))


def reads_queue(point: Point) -> bool:
    return point.position[0] in _lines(point.function, _code_of(point.function).queue_reads)


def sleeps(point: Point) -> bool:
    return point.position[0] in _lines(point.function, _code_of(point.function).sleeps)


def is_iterating(point: Point, offset: int) -> bool:
    return offset in point.function.offsets_of(("FOR_ITER",))


def _is_in_sleeping_loop(point: Point) -> bool:
    return bool(_loop_at(point) & _code_of(point.function).sleeps)


def _lines(function: Function, offsets: Iterable[int]) -> set[int]:
    return {function.position_of(offset)[0] for offset in offsets}


@lru_cache(maxsize=1024)
def _while_loops_at(point: Point) -> set[range]:
    """Goes by the line, because the compiler puts a copy of the condition before the loop."""
    offsets = {offset for offset in point.function.graph if point.function.position_of(offset)[0] == point.position[0]}
    return {loop for loop in _code_of(point.function).while_loops if not offsets.isdisjoint(loop)}


@lru_cache(maxsize=1024)
def _loop_at(point: Point) -> set[int]:
    """Returns the instructions of the outermost loop around a call."""
    code = _code_of(point.function)
    cycles = (
        reachable(code.graph, code.graph[offset], set()) & reachable(code.predecessors, [offset], set())
        for offset in point.function.offsets_at(point.position)
    )
    return next(filter(None, cycles), set())


class _Code:
    """The instructions of a function that matter for its loops, by their offsets."""

    def __init__(self, function: Function) -> None:
        self._function = function
        self.graph = {offset: list(targets) for offset, targets in function.graph.items()}
        for offset in function.offsets_of(("GET_ANEXT",)):
            self.graph[offset].append(self._end_of_async_for(offset))
        self.predecessors: dict[int, list[int]] = {}
        for offset, targets in self.graph.items():
            for target in targets:
                self.predecessors.setdefault(target, []).append(offset)

    @cached_property
    def while_loops(self) -> list[range]:
        """A long `for` loop begins with a prefix to its FOR_ITER."""
        graph = self._function.graph
        for_loops = self._function.offsets_of(("FOR_ITER",))
        for_loops |= {offset - 2 for offset in for_loops} & self._function.offsets_of(("EXTENDED_ARG",))
        jumps = ((offset, target) for offset in reachable(graph, [0], set()) for target in graph.get(offset, ()))
        return [range(target, offset + 1) for offset, target in jumps if target <= offset and target not in for_loops]

    @cached_property
    def sleeps(self) -> set[int]:
        waits = {rest[0].offset for receiver, rest in self._uses("wait") if _is_stop_event(receiver)}
        return waits | {rest[0].offset for _, rest in self._uses("sleep")}

    @cached_property
    def stop_tests(self) -> set[int]:
        tests: set[int] = set()
        for receiver, rest in self._uses("is_set", "wait"):
            if _is_stop_event(receiver):
                tests.update([step.offset for step in rest if len(self.graph[step.offset]) > 1][:1])
        return tests

    @cached_property
    def queue_reads(self) -> set[int]:
        """A dictionary's `get` has a key, and Django's follows `objects` or another call."""
        is_async = self._function.code.co_flags & inspect.CO_COROUTINE
        return {
            rest[0].offset for receiver, rest in self._uses("get")
            if receiver.opname.startswith("LOAD_") and receiver.argval != "objects" and self._has_no_key(rest[1:3])
            and (not is_async or any(step.opname == "GET_AWAITABLE" for step in rest))
        }

    def _has_no_key(self, arguments: list[dis.Instruction]) -> bool:
        constants = [self._function.code.co_consts[step.arg or 0] for step in arguments if step.opcode in dis.hasconst]
        return ("timeout",) in constants or any("CALL" in step.opname and not step.arg for step in arguments[:1])

    def _uses(self, *names: str) -> Iterator[tuple[dis.Instruction, list[dis.Instruction]]]:
        """Yields the instruction before each use of a name, and those from there to the end of its line."""
        steps = [step for step in self._function.instructions if step.opname != "EXTENDED_ARG"]
        lines = [self._function.position_of(step.offset)[0] for step in steps]
        for start, step in enumerate(steps):
            if step.opcode in dis.hasname and step.argval in names:
                end = next((i for i in range(start, len(steps)) if lines[i] != lines[start]), len(steps))
                yield steps[start - 1], steps[start:end]

    def _end_of_async_for(self, offset: int) -> int:
        """An exception leads there. Python 3.10 names its handler in the instruction before."""
        entries = getattr(dis.Bytecode(self._function.code), "exception_entries", ())
        handlers = [entry.target for entry in entries if entry.start <= offset < entry.end]
        handlers += [step.argval for step in self._function.instructions if step.offset == offset - 2]
        return int(handlers[0])


def _is_stop_event(load: dis.Instruction) -> bool:
    return "stop" in load.argrepr.lower()


_code_of = lru_cache(maxsize=1024)(_Code)
