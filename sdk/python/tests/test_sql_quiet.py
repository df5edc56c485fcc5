"""With little traffic, a shard has few errors in an outage, and the retries of bad rows outnumber its good rows."""

import logging
from contextlib import suppress
from contextvars import copy_context
from itertools import count
from queue import Empty

import pytest
from sql_fixtures import health_of, made_up_shard
from sql_queue import Queue, Row, branch_last, charge

import weir.sql
from weir._calls import must_fence
from weir._shard import ownership_of
from weir._sql import row_ids

pytestmark = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
layouts = pytest.mark.parametrize("layout", ["one_block", "block_per_row", "rolled_back", "between_blocks", "threads"])


@pytest.fixture
def queue(store, monkeypatch):
    return Queue(store, monkeypatch)


def run_worker(queue, layout, rows, shard_count, pause, style=branch_last):
    """Gives the rows to the shards in turn, with empty polls in between. Returns the worst health after each row."""
    def poll(shard, batch):
        queue.shard = shard
        must_fence.set(shard)
        getattr(queue, layout)(style, batch)

    shards = [made_up_shard(queue.store.group, 1 + i, str(i), shard_count) for i in range(shard_count)]
    for shard in shards:
        ownership_of(shard).tenure = ownership_of(shards[0]).tenure
    seen = ""
    for number, row in enumerate(rows):
        for shard, batch in [(shards[number % shard_count], [Row(row == "x")]), *((each, []) for each in shards)]:
            copy_context().run(poll, shard, batch)
            queue.time += pause * len(batch)
        seen += max((health_of(shard)[0] for shard in shards), key="ows".index)
    return seen


@layouts
@pytest.mark.parametrize("shard_count", [2, 16])
def test_the_errors_of_a_workers_shards_add_up_until_any_has_a_good_row(queue, layout, shard_count):
    assert run_worker(queue, layout, "xxxxxx.xx", shard_count, pause=20) == "oooowwooo"


@layouts
def test_a_brief_outage_of_many_shards_is_not_reported(queue, layout):
    assert set(run_worker(queue, layout, "x" * 8, shard_count=8, pause=5)) == {"o"}


def test_errors_do_not_add_up_if_good_rows_leave_no_trace(queue):
    queue.from_broker = lambda style, rows: queue.each(style, rows, queue.save_in_block)
    assert set(run_worker(queue, "from_broker", "x." * 8, 16, 20, lambda row, _: charge(row))) == {"o"}


def test_errors_that_may_mean_no_work_do_not_add_up(queue):
    def take(_, rows):
        for _ in rows:
            with suppress(Empty), queue.store.db.transaction(queue.shard):
                raise Empty

    queue.take = take
    assert set(run_worker(queue, "take", "x" * 8, shard_count=8, pause=20)) == {"o"}


def test_the_retries_of_one_shard_get_more_time(queue):
    assert set(run_worker(queue, "one_block", "x" * 8, shard_count=1, pause=20)) == {"o"}


@layouts
def test_errors_add_up_although_the_rows_are_minutes_apart(queue, layout):
    assert run_worker(queue, layout, "xxxxxx.x", shard_count=1, pause=200).replace("s", "w") == "oooowwoo"


@pytest.mark.parametrize("shard_count, rows, errors, health", [
    (2, 100, 30, "s"), (2, 2, 30, "w"), (1, 100, 30, "w"), (2, 100, 10, "w"), (2, 2, 10, "o"),
])
def test_the_errors_of_many_rows_weigh_more_than_the_retries_of_a_few(queue, shard_count, rows, errors, health):
    def logs_id(row, save):
        try:
            charge(row)
        except ValueError:
            logging.exception("row %s has failed", next(numbers) % rows)
            save()

    numbers = count()
    assert run_worker(queue, "one_block", "x" * errors, shard_count, 10, logs_id)[-1] == health


@pytest.mark.parametrize("rows, health", [(100, "w"), (2, "o")])
def test_five_slow_errors_of_different_rows_suffice_although_no_poll_is_empty(queue, rows, health):
    def logs_id(row, save):
        logging.error("row %s has failed", next(numbers) % rows)
        save()

    numbers = count()
    queue.backlog = lambda style, batch: batch and queue.between_blocks(style, batch)
    assert run_worker(queue, "backlog", "x" * 12, 2, 10, logs_id)[-1] == health


@pytest.mark.parametrize("messages", [["S3 is down"], ["status 502", "status 503"], ["rejected", "error 7"]])
def test_a_message_without_an_id_shows_no_retry(queue, messages):
    def logs_message(row, save):
        logging.error(messages[next(numbers) % len(messages)])

    numbers = count()
    assert run_worker(queue, "one_block", "x" * 10, 2, 10, logs_message)[-1] == "w"


def logs_customer(results, save):
    for number, status in results:
        if status == "done":
            save()
        elif status == "given up":
            save()
        else:
            logging.error("a row of customer %s was rejected", number % 2)
            save()


def gives_up_first(results, save):
    for _ in [status for _, status in results if status == "given up"]:
        save()
    for number, status in [result for result in results if result[1] != "given up"]:
        if status == "rejected":
            logging.error("a row of customer %s was rejected", number % 2)
        save()


def only_failures(*messages):
    def check(failures, save):
        for number, status in failures:
            if status == "rejected":
                logging.error(messages[number % len(messages)].format(number))
            save()

    return check


def run_bulk(queue, layout, check, batches):
    def poll(*_):
        getattr(queue, layout)(check, next(remaining))

    remaining = iter(batches)
    queue.each = lambda check, results, save: check(results, save)
    return queue.run(poll, None, len(batches), 0)


@pytest.mark.parametrize("layout", ["one_block", "between_blocks"])
def test_a_bulk_request_may_keep_rejecting_some_rows_if_the_others_are_noted(queue, layout):
    def check(results, save):
        for number, status in results:
            if status == "done":
                weir.sql.note_success(queue.shard)
            else:
                logging.error("row %s was rejected", number)
            save()

    batches = [[(1, "rejected")], [], [(2, "rejected")], [], [(3, "done")], []] * 20
    assert set(run_bulk(queue, layout, check, batches)) == {"ok"}


@pytest.mark.parametrize("layout", ["one_block", "between_blocks"])
@pytest.mark.parametrize("check, size", [
    (logs_customer, 1), (gives_up_first, 1), (only_failures("server 7", "server 8"), 2), (only_failures("row {}"), 1),
    (only_failures("status 502", "status 503"), 1), (only_failures("rejected", "error 7"), 1),
    (only_failures("S3 is down"), 1), (only_failures("customer 7", "customer 8"), 1),
])
def test_rows_that_are_given_up_do_not_hide_that_a_bulk_request_rejects_all(queue, layout, check, size):
    batches = [[(number, status)] * size for number in range(30) for status in ("rejected", "rejected", "given up")]
    assert "ok" not in run_bulk(queue, layout, check, batches)[40:]


def test_the_warning_names_a_remedy_if_some_rows_may_have_succeeded(queue):
    run_bulk(queue, "one_block", only_failures("rejected"), [[(1, "done")], [(2, "rejected")]] * 20)
    assert "note_success" in ownership_of(queue.shard).report().detail


@pytest.mark.parametrize("pause, is_retry", [(0.01, False), (1, True)])
def test_an_id_that_recurs_within_one_batch_is_no_retry(queue, monkeypatch, pause, is_retry):
    ids = row_ids.RowIds.of(queue.shard)
    for step, customer in enumerate([7, 8, 7]):
        monkeypatch.setattr(row_ids, "now", lambda: step * pause)
        ids.note_failure(logging.makeLogRecord({"msg": f"a row of customer {customer} has failed"}))
    assert ids.is_latest_a_retry == is_retry
