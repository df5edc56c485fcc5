"""Which of a handler's queries look for work. Here the first finds the rows to retry, and the second all others."""

import pytest

from weir._sql.found_rows import FoundRows
from weir._sql.write_log import WriteLog


def note_pass(found_rows, *counts):
    writes = WriteLog()
    for count in counts:
        writes.begin_query("SELECT", None)
        writes.end_statement(count)
    found_rows.note_block((), writes, is_in_other_task=False, rows_per_call=1)


@pytest.mark.parametrize("counts, is_empty", [
    ([3, 3, 3], True), ([3, 3, 4], True), ([3, 5, 4], False), ([0, 3], False),
])
def test_a_query_looks_for_work_if_its_result_varies(counts, is_empty):
    found_rows = FoundRows(load=0)
    for count in counts:
        note_pass(found_rows, 0, count)
    assert found_rows.is_pass_empty == is_empty


def test_an_error_after_an_empty_search_shows_that_the_constant_query_has_work():
    found_rows, seen = FoundRows(load=0), []
    for retries in (1, 0):
        note_pass(found_rows, retries, 10)
        found_rows.note_error(chunk=1)
        note_pass(found_rows, 0, 10)
        seen.append(found_rows.is_pass_empty)
    assert seen == [True, False]
