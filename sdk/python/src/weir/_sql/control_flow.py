"""Reads the branches of a function from its bytecode, because an application may be deployed without its source."""

import dis
import os
import re
from collections.abc import Iterable
from functools import cached_property, lru_cache
from types import CodeType

# A line, and the place in it. Of two calls in one line, the one that runs first has the lesser position.
Position = tuple[int, ...]

STANDARD_LIBRARY = "<standard library>"
_INSTALLED = re.compile(r"-packages[/\\]([^/\\]+)")
RETURNS = ("RETURN_VALUE", "RETURN_CONST")
RAISES = ("RAISE_VARARGS", "RERAISE")
_UNCONDITIONAL_JUMPS = ("JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT", "JUMP_ABSOLUTE")
# `dis` lists these as jumps, but their target only names a handler (Python 3.10) or the loop that has ended (3.14).
_NEVER_JUMP = ("SETUP_", "END_ASYNC_FOR")
# Python 3.14 compiles calls such as `all(generator)` into loops, which pass each item straight to one of these.
_INLINED_BUILTINS = ("TO_BOOL", "LIST_APPEND", "SET_ADD")


class Function:
    """Follows only runs without an exception. Instructions are known by their offsets."""

    def __init__(self, code: CodeType) -> None:
        self.code = code
        self._positions = _positions_in(code)
        self._skips: dict[tuple[Position, Position | None], bool] = {}
        self._loops: dict[tuple[Position, ...], bool] = {}
        self._tests: dict[Position, int | None] = {}
        self.package = _package_of(code.co_filename)

    @cached_property
    def can_return(self) -> bool:
        return bool(self._reachable([0], set()) & self.offsets_of(RETURNS))

    @cached_property
    def has_loop(self) -> bool:
        return any(target <= offset for offset in self._reachable([0], set()) for target in self.graph.get(offset, ()))

    def position_of(self, offset: int) -> Position:
        """The frames that an extension adds to a traceback may have no bytecode."""
        return self._positions[offset // 2] if 0 <= offset // 2 < len(self._positions) else (0,)

    def returns_at(self, offset: int) -> bool:
        return offset in self.offsets_of(RETURNS)

    def reraises_at(self, offset: int) -> bool:
        return offset in self.offsets_of(("RERAISE",))

    def can_skip(self, step: Position, via: Position | None = None) -> bool:
        """Reports whether some path through the function avoids `step`. With `via`, the path must include that too."""
        if (step, via) not in self._skips:
            self._skips[step, via] = self._can_visit_without(step, via) if via else self._can_return_without(step)
        return self._skips[step, via]

    def can_reach(self, start: Position, goal: Position, without: Position) -> bool:
        """A `raise` on the way may lead anywhere."""
        reached = self._reachable(self.offsets_at(start), self.offsets_at(without))
        return bool(reached & (self.offsets_at(goal) | self.offsets_of(RAISES)))

    def loops_back(self, start: Position, step: Position, without: Position) -> bool:
        """Considers only the loops that follow `without`. A `for` loop can share the position of that call."""
        key = (start, step, without)
        if key not in self._loops:
            avoided = self.offsets_at(without) - self.offsets_of(("FOR_ITER",))
            avoided.update(offset for offset in self.graph if (0,) < self.position_of(offset)[:1] < without[:1])
            following = {target for offset in self.offsets_at(start) for target in self.graph[offset]}
            reached = self._reachable(following - self.offsets_at(start), avoided)
            self._loops[key] = min(self.offsets_at(step), default=-1) in reached
        return self._loops[key]

    def test_before(self, step: Position) -> Position:
        """Returns the last condition that every path to a step evaluates, or else the step."""
        test = self._branch_before(step)
        # Python 3.11 gives all jumps of one condition the same position, so this takes that of the operand.
        return step if test is None else self.position_of(self._operand_of(test))

    def raises_at(self, position: Position) -> bool:
        return bool(self.offsets_at(position) & self.offsets_of(RAISES))

    def _can_return_without(self, step: Position) -> bool:
        """Every good row skips a `raise`, so the test before it stands for the step."""
        avoided = self.offsets_at(step)
        if self.raises_at(step) and (test := self._branch_before(step)) is not None:
            avoided.add(test)
        return bool(self._reachable([0], avoided) & self.offsets_of(RETURNS))

    def _can_visit_without(self, step: Position, via: Position) -> bool:
        """Such a run must also continue without the step, until it returns or its loop repeats the visit."""
        if not self.offsets_at(via) & self._reachable([0], set()):
            return True  # only an exception leads there
        avoided = self.offsets_at(step)
        visits = self.offsets_at(via) & self._reachable([0], avoided)
        returns = self.offsets_of(RETURNS)
        return any(self._reachable(self.graph[visit], avoided) & {visit, *returns} for visit in visits)

    def _branch_before(self, step: Position) -> int | None:
        """Returns the last branch on every path to a step, if there is one."""
        if step not in self._tests:
            goal = self.offsets_at(step) & self._reachable([0], set())
            tests = (offset for offset in reversed(self.graph) if len(self.graph[offset]) > 1)
            needed = (offset for offset in tests if goal and not goal & self._reachable([0], {offset}))
            self._tests[step] = next(needed, None)
        return self._tests[step]

    def _operand_of(self, test: int) -> int:
        earlier = (offset for offset in self.graph if offset < test)
        return max((offset for offset in earlier if self.position_of(offset) != self.position_of(test)), default=test)

    def _reachable(self, starts: Iterable[int], avoided: set[int]) -> set[int]:
        return reachable(self.graph, starts, avoided)

    def offsets_at(self, position: Position) -> set[int]:
        return {offset for offset in self.graph if self.position_of(offset) == position}

    def offsets_of(self, names: tuple[str, ...]) -> set[int]:
        return {instruction.offset for instruction in self.instructions if instruction.opname in names}

    @cached_property
    def instructions(self) -> list[dis.Instruction]:
        return list(dis.get_instructions(self.code))

    @cached_property
    def graph(self) -> dict[int, list[int]]:
        pairs = zip(self.instructions, [*self.instructions[1:], None])
        return {this.offset: _successors(this, following) for this, following in pairs}


@lru_cache(maxsize=1024)
def function_of(code: CodeType) -> Function:
    return Function(code)


def reachable(graph: dict[int, list[int]], starts: Iterable[int], avoided: set[int]) -> set[int]:
    reached: set[int] = set()
    pending = set(starts)
    while pending := pending - reached - avoided:
        reached |= pending
        pending = {target for offset in pending for target in graph.get(offset, ())}
    return reached


def _successors(instruction: dis.Instruction, following: dis.Instruction | None) -> list[int]:
    """The loop inside an `await` is no branch, and neither is that of a built-in function."""
    name = instruction.opname
    if name in RETURNS or name in RAISES:
        return []
    if name in _UNCONDITIONAL_JUMPS or name == "SEND":
        return [instruction.argval]
    if following is None:
        return []
    if name == "FOR_ITER" and following.opname in _INLINED_BUILTINS:
        return [instruction.argval]
    is_branch = instruction.opcode in dis.hasjrel + dis.hasjabs and not name.startswith(_NEVER_JUMP)
    return [following.offset, instruction.argval] if is_branch else [following.offset]


def _positions_in(code: CodeType) -> list[Position]:
    """From Python 3.11 on, the offset of a call changes as it is optimized. Earlier versions have no columns."""
    if not hasattr(code, "co_positions"):
        return [(line or 0, offset) for start, end, line in code.co_lines() for offset in range(start, end, 2)]
    spans = ([number or 0 for number in span] for span in code.co_positions())
    return [(first, end if first == last else 0, -start) for first, last, start, end in spans]


def _package_of(file: str) -> str:
    """Is empty for code that is not installed."""
    if installed := _INSTALLED.search(file):
        return installed[1]
    return STANDARD_LIBRARY if file.startswith((os.path.dirname(dis.__file__) + os.sep, "<frozen")) else ""
