"""Rows that need no call must not hide that every call fails, and the retries of bad rows must not hide good ones."""

import asyncio
import logging
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from fractions import Fraction

import pytest
from sql_queue import Queue, Row, charge, post

import weir.sql

pytestmark = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
needs_monitoring = pytest.mark.skipif(sys.version_info < (3, 12), reason="sys.monitoring is missing")
layouts = pytest.mark.parametrize("layout", ["one_block", "block_per_row", "rolled_back", "between_blocks", "threads"])


@pytest.fixture
def queue(store, monkeypatch):
    return Queue(store, monkeypatch)


def own_function(row, save):
    if row:
        charge(row)
    save()


def build_document(row):
    if row.is_bad:
        int("no number")


def bug_in_branch(row, save):
    if row:
        build_document(row)
    save()


def library(row, save):
    parse_other_text()
    if row:
        Fraction("x" if row.is_bad else "1")
    save()


def parse_other_text():
    return Fraction("1")


def in_pool(row, save):
    if row:
        with ThreadPoolExecutor(1) as pool:
            pool.submit(charge, row).result()
    save()


async def charge_later(row):
    await asyncio.sleep(0)
    charge(row)


def in_task(row, save):
    if row:
        asyncio.run(charge_later(row))
    save()


async def charge_and_clean_up(row):
    try:
        status = 500 if row.is_bad else 200
        if status != 200:
            raise ValueError("declined")
    finally:
        await asyncio.sleep(0)


def gathered(row, save):
    async def gather():
        return await asyncio.gather(*map(charge_and_clean_up, [row] if row else []), return_exceptions=True)

    for error in filter(None, asyncio.run(gather())):
        logging.error("failed: %r", error)
    save()


def check_filter(queue, layout, style):
    def with_drafts(style, rows):
        getattr(queue, layout)(style, [None] * 4 + rows)
        queue.rows.clear()

    outage, recovery = [queue.run(with_drafts, style, *phase, [1]) for phase in [(45, 1), (60, 0.2)]]
    assert "ok" not in outage[35:]
    assert set(recovery[30 if style is bug_in_branch else 5:]) == {"ok"}


@needs_monitoring
@layouts
@pytest.mark.parametrize("style", [own_function, library, in_pool, in_task, gathered, bug_in_branch])
def test_a_filter_does_not_hide_a_call_that_always_fails(queue, layout, style):
    check_filter(queue, layout, style)


@layouts
def test_code_that_notes_its_successes_has_no_others(queue, layout):
    def noted(row, save):
        if row and row.is_bad:
            logging.error("declined")
        elif row:
            weir.sql.note_success(queue.shard)
        save()

    check_filter(queue, layout, noted)


@needs_monitoring
@layouts
@pytest.mark.parametrize("style", [own_function, library, in_pool, in_task])
def test_the_retries_of_bad_rows_may_outnumber_the_good_rows(queue, layout, style):
    def with_retries(style, rows):
        getattr(queue, layout)(style, rows or [Row(True)])

    assert set(queue.run(with_retries, style, 50, 0, [1, 0, 0, 0, 0])) == {"ok"}


@pytest.mark.parametrize("layout", ["one_block", "between_blocks"])
def test_a_row_has_not_succeeded_if_only_its_first_call_has(queue, layout):
    def two_calls(row, save):
        for part in [Row(False), row] if row.attempts else []:
            charge(part)
            if layout == "between_blocks":
                with ThreadPoolExecutor(1) as heartbeat:
                    list(heartbeat.map(save, range(2)))
        save()

    assert "ok" not in queue.run(layout, two_calls, 50, 1)[40:]


def message(row, save):
    if row and row.is_bad:
        logging.error("declined")
    save()


def raised_in_place(row, save):
    if row and row.is_bad:
        raise ValueError("declined")
    save()


def audited(row, save):
    with nullcontext():
        try:
            code = 500 if row else 200
            save()
            if code >= 400:
                raise ValueError(code)
            save()
        except ValueError:
            logging.exception("failed")
            save()


def unfiltered_message(row, save):
    if not row:
        save()
    else:
        logging.error("declined")


@layouts
@pytest.mark.parametrize("style, arrivals, health", [
    (own_function, [1], "warning"), (message, [1], "warning"), (raised_in_place, [1], "warning"),
    (unfiltered_message, [1], "ok"), (audited, [1], "ok"), (message, [1] * 22 + [0] * 9, "ok"),
])
def test_rows_that_may_be_filtered_excuse_errors_only_for_some_minutes(queue, layout, style, arrivals, health):
    def with_drafts(style, rows):
        getattr(queue, layout)(style, [None] * 2 + rows + [None] * 2)
        queue.rows.clear()
        queue.time += 9

    assert set(queue.run(with_drafts, style, 60, 1, arrivals)[50:]) == {health}


@pytest.mark.parametrize("layout", ["one_block", "between_blocks"])
def test_a_return_after_the_failing_check_may_give_the_row_up(queue, layout):
    def send(row):
        if post(row):
            return "sent"
        if row.attempts >= 0:
            raise ValueError("try again")
        return "given up"

    assert "ok" not in queue.run(layout, lambda row, save: save(send(row)), 60, 1)[40:]
