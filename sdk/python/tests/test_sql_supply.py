"""Which of a handler's queries look for work. Here the first finds the rows to retry, and the second all others."""

import pytest

from weir._sql.supply import Supply
from weir._sql.write_log import WriteLog


def note_pass(supply, *counts):
    writes = WriteLog()
    for count in counts:
        writes.begin_query("SELECT", None)
        writes.end_statement(count)
    supply.note_block((), writes, is_in_other_task=False, breadth=1)


@pytest.mark.parametrize("counts, is_empty", [
    ([3, 3, 3], True), ([3, 3, 4], True), ([3, 5, 4], False), ([0, 3], False),
])
def test_a_query_looks_for_work_if_its_result_varies(counts, is_empty):
    supply = Supply(load=0)
    for count in counts:
        note_pass(supply, 0, count)
    assert supply.is_pass_empty == is_empty


def test_an_error_after_an_empty_search_shows_that_the_constant_query_has_work():
    supply, seen = Supply(load=0), []
    for retries in (1, 0):
        note_pass(supply, retries, 10)
        supply.note_error(chunk=1)
        note_pass(supply, 0, 10)
        seen.append(supply.is_pass_empty)
    assert seen == [True, False]
