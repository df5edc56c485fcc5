"""Each version of Python compiles these functions differently, and all must be read alike."""

import pytest

from weir._sql import loops
from weir._sql.control_flow import Function
from weir._sql.paths import Point


def call_in(*lines):
    """Returns the call in the line that contains `probe`."""
    names = {}
    exec("\n ".join(["async def function():", *lines]), names)
    function = Function(names["function"].__code__)
    number = next(number for number, line in enumerate(lines, 2) if "probe" in line)
    calls = (function.position_of(step.offset) for step in function.instructions if step.opname.startswith("CALL"))
    return Point(function, next(position for position in calls if position[0] == number))


@pytest.mark.parametrize("statement, expected", [
    ("await probe.get()", False),
    ("await probe.get(); return 1", False),
    ("await probe.get(); return True", False),
    ("await probe.get(); return 'done'", False),
    ("return await probe.get()", True),
    ("item = await probe.get()\n return item", True),
])
def test_a_constant_is_not_the_item_of_a_queue(statement, expected):
    assert loops.returns_queue_item(call_in(statement)) == expected


@pytest.mark.parametrize("loop, expected", [
    (["for row in rows:", " send(row)", " probe()"], True),
    (["for row in rows:", " send(row)", "probe()"], False),
    (["for row in rows:", *[" send(row)"] * 100, " probe()"], True),
    (["for row in rows:", *[" send(row)"] * 100, "probe()"], False),
    (["[send(row) for row in rows]", "probe()"], False),
    (["all(send(row) for row in rows)", "probe()"], False),
])
def test_a_call_after_the_loop_over_rows_holds_no_row(loop, expected):
    call = call_in("while True:", " rows = fetch()", *(" " + line for line in loop))
    poll = loops.Poll(Point(call.function, (3,)), (call,), pauses_elsewhere=True)
    assert poll.is_at_row == expected


def test_the_end_of_an_async_for_does_not_lead_back_into_it():
    assert not loops.is_in_loop(call_in("async for row in probe():", " send(row)"))
    assert not loops.is_in_loop(call_in("rows = [row async for row in probe()]"))
    assert loops.is_in_loop(call_in("async for row in rows:", " probe()"))


@pytest.mark.parametrize("builtin", ["all", "any", "tuple", "list", "set", "frozenset"])
def test_a_call_of_a_builtin_is_no_loop(builtin):
    call = call_in(f"{builtin}(send(row) for row in probe())")
    assert not call.function.has_loop
    assert not loops.inner_loop_at(call, 0)
