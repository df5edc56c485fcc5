"""Finds the instructions of a function that repeat, sleep, read a queue or test for a stop."""

import dis
import inspect
from collections.abc import Iterable, Iterator
from functools import cached_property, lru_cache
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import NamedTuple

from weir._sql.control_flow import RETURNS, Function, reachable

Graph = dict[int, list[int]]

_CONSTANT_LOADS = ("LOAD_CONST", "LOAD_SMALL_INT", "LOAD_COMMON_CONSTANT")


class QueueRead(NamedTuple):
    queue: str  # the name of a variable or an attribute
    store: int | None  # the instruction that assigns the item to a variable


class LoopCode:
    """Instructions are known by their offsets."""

    def __init__(self, function: Function) -> None:
        self._function = function
        self._steps = [step for step in function.instructions if step.opname != "EXTENDED_ARG"]
        self.lines = {offset: function.position_of(offset)[0] for offset in function.graph}
        self.graph = self._with_exceptions_at(function.offsets_of(("GET_ANEXT",)))  # which end an `async for`

    @cached_property
    def graph_with_errors(self) -> Graph:
        return self._with_exceptions_at(set(self.graph) - self._function.offsets_of(RETURNS))

    def lines_of(self, offsets: Iterable[int]) -> set[int]:
        return {self.lines[offset] for offset in offsets}

    def repeats_without_error(self, loop: set[int]) -> bool:
        try:
            TopologicalSorter({offset: self.graph[offset] for offset in loop}).prepare()
        except CycleError:
            return True
        return False

    def names_assigned_in(self, loop: set[int]) -> set[str]:
        """Python 3.13 joins a store with the next store or load."""
        names: set[str] = set()
        for step in self._function.instructions:
            if step.offset in loop and step.opname.startswith(("STORE_FAST", "STORE_DEREF")):
                names.update(step.argrepr.split(", ")[:step.opname.count("STORE")])
        return names

    @cached_property
    def for_loops(self) -> dict[int, int]:
        """Maps the head of each `for` loop or comprehension to the instruction before it, which runs only on entry.

        The graph gives the loop of a built-in function such as `all` one successor, which leaves that loop out.
        """
        return {
            head.offset: entry.offset for entry, head in pairwise(self._steps)
            if head.opname == "FOR_ITER" and len(self.graph[head.offset]) > 1
        }

    @cached_property
    def loops_over_rows(self) -> set[int]:
        """Returns the heads of the `for` loops, unless they use `itertools.count` or only an exception repeats them."""
        counts = self.lines_of(self.uses_of("count")) - self.lines_of(self.uses_of("range"))
        heads = (head for head in self.for_loops if self.lines[head] not in counts)
        return {head for head in heads if cycle_through(self.graph, [head], {self.for_loops[head]})}

    def uses_of(self, name: str) -> set[int]:
        return {rest[0].offset for _, rest in self._uses(name)}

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
        return waits | self.uses_of("sleep")

    @cached_property
    def stop_tests(self) -> set[int]:
        return {offset for offset, event in self.event_tests.items() if _is_stop_event(event)}

    @cached_property
    def event_tests(self) -> dict[int, dis.Instruction]:
        """Maps each branch on an event to the instruction that loads the event."""
        tests: dict[int, dis.Instruction] = {}
        for event, rest in self._uses("is_set", "wait"):
            tests.update([(step.offset, event) for step in rest if len(self.graph[step.offset]) > 1][:1])
        return tests

    @cached_property
    def queue_reads(self) -> dict[int, QueueRead]:
        """A dictionary's `get` has a key, and Django's follows `objects` or another call."""
        is_async = self._function.code.co_flags & inspect.CO_COROUTINE
        return {
            rest[0].offset: QueueRead(_name_of(receiver), _first_store(rest)) for receiver, rest in self._uses("get")
            if receiver.opname.startswith("LOAD_") and receiver.argval != "objects" and self._has_no_key(rest[1:3])
            and (not is_async or any(step.opname == "GET_AWAITABLE" for step in rest))
        }

    @cached_property
    def queue_writes(self) -> dict[int, str]:
        return {rest[0].offset: _name_of(receiver) for receiver, rest in self._uses("put", "put_nowait")}

    def returns_result_of(self, line: int) -> bool:
        """Reports whether the function returns in a line, or returns a variable that the line assigns."""
        names = self.names_assigned_in({offset for offset in self.graph if self.lines[offset] == line})
        loads = (load for load, step in pairwise(self._function.instructions) if step.opname == "RETURN_VALUE")
        values = (load for load in loads if load.opname not in _CONSTANT_LOADS)
        return any(self.lines[load.offset] == line or load.argval in names for load in values)

    def _has_no_key(self, arguments: list[dis.Instruction]) -> bool:
        constants = [self._function.code.co_consts[step.arg or 0] for step in arguments if step.opcode in dis.hasconst]
        return ("timeout",) in constants or any("CALL" in step.opname and not step.arg for step in arguments[:1])

    def _uses(self, *names: str) -> Iterator[tuple[dis.Instruction, list[dis.Instruction]]]:
        """Yields the instruction before each use of a name, and those from there to the end of its line."""
        steps = self._steps
        lines = [self.lines[step.offset] for step in steps]
        for start, step in enumerate(steps):
            if step.opcode in dis.hasname and step.argval in names:
                end = next((i for i in range(start, len(steps)) if lines[i] != lines[start]), len(steps))
                yield steps[start - 1], steps[start:end]

    def _with_exceptions_at(self, offsets: set[int]) -> Graph:
        """Python 3.10 has no table, but names each handler before the code that it covers, from the outermost in."""
        entries = getattr(dis.Bytecode(self._function.code), "exception_entries", ())
        spans = [(entry.start, entry.end, entry.target) for entry in entries]
        setups = (step for step in self._function.instructions if step.opname.startswith("SETUP_") and step.arg)
        spans += [(step.offset, step.argval, step.argval) for step in setups]
        handlers = {offset: [target] for start, end, target in spans for offset in offsets & set(range(start, end))}
        return {offset: targets + handlers.get(offset, []) for offset, targets in self._function.graph.items()}


def cycle_through(graph: Graph, starts: Iterable[int], avoided: set[int]) -> set[int]:
    """Returns the instructions of the outermost loop around one of `starts` that runs without `avoided`.

    The earliest start decides, because a `finally` clause is compiled twice, and the later copy ends with an exception.
    """
    starts = sorted(starts)
    predecessors: Graph = {}
    for offset, targets in graph.items():
        for target in targets:
            predecessors.setdefault(target, []).append(offset)
    cycles = (reachable(graph, graph[start], avoided) & reachable(predecessors, [start], avoided) for start in starts)
    return next(filter(None, cycles), set())


def _name_of(load: dis.Instruction) -> str:
    """Python 3.13 joins a load with the preceding one."""
    return str(load.argval[-1] if isinstance(load.argval, tuple) else load.argval)


def _first_store(steps: list[dis.Instruction]) -> int | None:
    return next((step.offset for step in steps if step.opname.startswith("STORE_")), None)


def _is_stop_event(load: dis.Instruction) -> bool:
    return "stop" in load.argrepr.lower()


loop_code_of = lru_cache(maxsize=1024)(LoopCode)
