"""A queue that gives rows up after their last attempt. They are written without an error, but are no success."""

import asyncio
import logging
from contextlib import suppress
from fractions import Fraction
from http import HTTPStatus
from xml.parsers.expat import ParserCreate

import pytest
from sql_fixtures import health_of
from sql_queue import Queue, Row, attempt, branch_last, charge, helper, post

from weir._sql.messages import error_in_message
from weir._sql.paths import current_path, may_bypass, whole_path_of


def branch_first(row, save):
    if not row.attempts:
        save()
        return
    charge(row)
    save()


def claimed(row, save):
    save()
    branch_last(row, save)


def shared_write(row, save):
    if row.attempts:
        charge(row)
    save()


def expression(row, save):
    save("given up" if not row.attempts else charge(row))


def dispatch(row, save):
    (always_charged if row.attempts else lambda *_: save())(row, save)


def raises_to_retry(row, save):
    if not post(row):
        if row.attempts >= 0:
            raise ValueError("declined")
        save()
    else:
        save()


def always_charged(row, save):
    charge(row)
    save()


def own_try(row, save):
    if row.attempts:
        try:
            charge(row)
            save()
        except ValueError:
            logging.exception("failed")
            save()
    else:
        save()


def saved_after_try(row, save):
    if row.attempts:
        try:
            charge(row)
        except ValueError:
            logging.exception("failed")
    save()


def message(row, save):
    if row.attempts and not post(row):
        logging.error("declined")
    save()


def after_last_attempt(row, save):
    if not row.attempts:
        return
    dead_letter(row, save)


def dead_letter(row, save):
    try:
        charge(row)
    except ValueError:
        logging.exception("failed")
    save()
    if not row.attempts:
        save()


def by_exception(row, save):
    try:
        1 / row.attempts
        always_charged(row, save)
    except ZeroDivisionError:
        save()


def only_warned(row, save):
    try:
        attempt(row)
    except ValueError:
        logging.warning("failed", exc_info=True)
    save()


def error_at_last(row, save):
    if not post(row):
        if row.attempts < 0:
            logging.error("given up")
        else:
            logging.warning("will be retried")
    save()


def http_status(row, save):
    status = 200 if post(row) else 503
    if status >= 300:
        logging.warning("delivery failed: HTTP %d", status)
    save()


RAISING = [branch_first, branch_last, claimed, shared_write, expression, helper, dispatch, raises_to_retry]
CATCHING = [
    own_try, saved_after_try, message, after_last_attempt, by_exception, only_warned, error_at_last, http_status,
]


@pytest.fixture
def queue(store, monkeypatch):
    return Queue(store, monkeypatch)


on_postgresql = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
layouts = pytest.mark.parametrize("layout", ["one_block", "block_per_row", "rolled_back", "between_blocks", "threads"])


@on_postgresql
@layouts
@pytest.mark.parametrize("style", RAISING + CATCHING)
def test_an_outage_is_reported_until_it_ends_and_some_bad_rows_are_not(queue, layout, style):
    assert "ok" not in queue.run(layout, style, 60, bad_share=1)[40:]
    recovery = queue.run(layout, style, 110, bad_share=0.1)
    assert "stalled" not in recovery[5:]
    assert set(recovery[70:]) == {"ok"}


@on_postgresql
@layouts
def test_few_good_rows_suffice_if_they_must_have_taken_the_step(queue, layout):
    assert set(queue.run(layout, branch_last, 60, bad_share=0.7)) == {"ok"}


@on_postgresql
@pytest.mark.parametrize("layout", ["one_block", "between_blocks", "threads"])
@pytest.mark.parametrize("chore", ["none", "heartbeat", "expired claims", "earlier block", "later block"])
def test_the_empty_claims_and_chores_of_a_quiet_queue_are_no_success(queue, layout, chore):
    def claim(cursor, rows):
        if chore in ("heartbeat", "expired claims"):
            cursor.execute(f"UPDATE {queue.store.table} SET v = v WHERE {chore == 'heartbeat'}")
        cursor.execute(f"UPDATE {queue.store.table} SET v = v WHERE {bool(rows)} RETURNING v")

    def with_chores(style, rows):
        if chore == "earlier block":
            queue.save_in_block()
        getattr(queue, layout)(style, rows)
        if chore == "later block":
            queue.save_in_block()

    queue.search = claim
    quiet = [1] + [0] * 7
    outage, recovery = [queue.run(with_chores, branch_last, *phase, quiet) for phase in [(80, 1), (4, 0)]]
    assert "ok" not in outage[60:]
    assert recovery[-1] == "ok"


@on_postgresql
def test_a_row_has_succeeded_if_it_passes_the_test_of_its_http_status(queue):
    assert set(queue.run("between_blocks", http_status, 60, bad_share=0.7)) == {"ok"}


@on_postgresql
@pytest.mark.parametrize("also_tests_status", [False, True])
def test_another_condition_of_such_a_message_may_only_choose_the_last_attempt(queue, also_tests_status):
    def logs_last_or_permanent(row, save, status=503):
        if post(row):
            return
        if status == 400 or row.attempts < 0:
            logging.error("given up: HTTP %d", status)
        save()

    def logs_last(row, save):
        if post(row):
            return
        if row.attempts < 0:
            logging.error("given up: HTTP 503")
        save()

    queue.attempts = 1
    style = logs_last_or_permanent if also_tests_status else logs_last
    assert "ok" not in queue.run("between_blocks", style, 60, bad_share=1)[40:]


@pytest.mark.parametrize("level, message, args, text", [
    (logging.WARNING, "%s returned %d", (Row(True), HTTPStatus(502)), "<Row> returned 502"),
    (logging.ERROR, "token %s: HTTP %s", ("secret", "502"), "token <str>: HTTP 502"),
    (logging.WARNING, "%s", ("HTTP 503 from /hook?key=secret",), "HTTP 503"),
    (logging.WARNING, "status=401", (), "status=401"),
    (logging.WARNING, "HTTP %s", (429,), "None"),
    (logging.WARNING, "row %s is late", (503,), "None"),
    (logging.WARNING, "the query returned 500 rows", (), "None"),
    (logging.ERROR, "row %d", (Row(True),), "row %d"),
])
def test_which_messages_are_errors(level, message, args, text):
    assert str(error_in_message(logging.makeLogRecord({"levelno": level, "msg": message, "args": args}))) == text


@on_postgresql
def test_a_poll_is_empty_although_it_reads_settings_and_writes_a_heartbeat(queue):
    def poll(style, rows):
        with queue.store.db.transaction(queue.shard) as cursor:
            queue.search(cursor, ["some", "settings"])
            queue.search(cursor, rows)
            queue.each(style, rows, queue.saver(cursor))
            queue.saver(cursor)()

    outage, recovery = [queue.run(poll, branch_last, *phase, [1] + [0] * 7) for phase in [(80, 1), (4, 0)]]
    assert "ok" not in outage[60:]
    assert recovery[-1] == "ok"


@on_postgresql
@pytest.mark.parametrize("has_claim", [False, True])
def test_one_error_may_precede_giving_up_a_whole_batch(queue, has_claim):
    for second in range(60):
        queue.time += 1
        with queue.store.db.transaction(queue.shard) as cursor:
            queue.search(cursor, range(10))
            if has_claim:
                queue.saver(cursor)()
            if second % 3 < 2:
                queue.each(always_charged, [Row(True)], queue.saver(cursor))
                continue
            for _ in range(10):
                queue.saver(cursor)()
    assert health_of(queue.shard) == "warning"


@on_postgresql
def test_a_block_may_roll_back_whenever_it_finds_nothing(queue):
    for second in range(60):
        queue.time += 1
        with suppress(LookupError), queue.store.db.transaction(queue.shard) as cursor:
            queue.search(cursor, range(second % 10 == 0))
            if not cursor.fetchall():
                raise LookupError
            queue.saver(cursor)()
        assert health_of(queue.shard) == "ok"


async def charge_later(row):
    await asyncio.sleep(0)
    charge(row)


def in_task(style):
    return lambda row, save: asyncio.run(style(row, save))


async def awaited(row, save):
    async with asyncio.Lock():
        await charge_later(row)
    save()


async def awaited_in_branch(row, save):
    if row.attempts:
        await charge_later(row)
    save()


def library(row, save):
    save(Fraction("x" if row.is_bad else "1"))


def charged_last(row, save):
    save()
    charge(row)


def charged_last_in_branch(row, save):
    save()
    attempt(row)


def endless_loop(row, save):
    rows = [row]
    while True:
        save(rows.pop())
        if row.attempts:
            charge(row)


@pytest.mark.parametrize("style, is_bypass", [
    *((style, False) for style in (always_charged, branch_first, branch_last, charged_last, library, in_task(awaited))),
    *((style, True) for style in (shared_write, helper, charged_last_in_branch, endless_loop)),
    (in_task(awaited_in_branch), True),
])
def test_whether_a_good_row_could_have_written_without_the_step(style, is_bypass):
    writes, failures = [], []
    for is_bad in [True] + [False] * 100:  # until the interpreter has optimized the calls
        try:
            style(Row(is_bad), lambda _=None: writes.append(current_path()))
        except (ValueError, IndexError) as error:
            failures.append(whole_path_of(error))
    assert {may_bypass(path, failures[0]) for path in writes} == {is_bypass}


def test_the_frames_of_an_extension_need_no_bytecode():
    parser = ParserCreate()
    parser.StartElementHandler = lambda *_: charge(Row(True))
    with pytest.raises(ValueError) as raised:
        parser.Parse("<row/>")
    assert not may_bypass(current_path(), whole_path_of(raised.value))
