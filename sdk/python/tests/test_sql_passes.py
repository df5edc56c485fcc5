"""The other work of a handler's loop must neither hide an outage, nor make a few bad rows look like one."""

import logging
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass
from itertools import product

import pytest
from sql_queue import Queue, Row, attempt, branch_last, charge, helper, post

pytestmark = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)

QUIET, BUSY, BURSTS = [1] + [0] * 7, [4, 7, 5], [10, 0, 0, 0]


@dataclass
class Loop:
    """One pass of a handler. Each statement has a block of its own, unless the pass is `in_one_block`."""

    queue: Queue
    in_one_block: bool = False
    source: str = "search"
    settings: str = ""
    heartbeat: str = ""
    retries: str = ""  # the method with which it first finds the rows that have failed
    number_of_settings: int = 30

    def __call__(self, send, rows):
        with self.queue.store.db.transaction(self.queue.shard) if self.in_one_block else nullcontext() as self.cursor:
            if self.heartbeat == "first":
                self.beat()
            if self.settings == "first":
                self.read_settings()
            if self.retries:
                getattr(self, self.retries)(count=sum(row.attempts < self.queue.attempts for row in rows))
            self.find(len(rows))
            if self.settings == "last":
                self.read_settings()
            send(self, rows)
            if self.heartbeat == "last":
                self.beat()
        self.cursor = None
        if self.heartbeat == "thread":
            with ThreadPoolExecutor(1) as pool:
                list(pool.map(self.beat, range(4)))

    def read_settings(self):
        self.execute(f"SELECT generate_series(1, {self.number_of_settings})")

    def beat(self, _=None):
        self.execute(f"UPDATE {self.queue.store.table}_beat SET v = v")

    def find(self, count):
        if self.source == "search":
            self.read(count)
        elif self.source == "claim":
            self.execute(f"UPDATE {self.queue.store.table} SET v = v WHERE v < {count} RETURNING v")
        elif self.source == "broker with load":
            self.queue.shard.load += count

    def read(self, count):
        self.execute(f"SELECT v FROM {self.queue.store.table} LIMIT {count}")

    def save(self, _=None, count=1):
        self.execute(f"UPDATE {self.queue.store.table} SET v = v WHERE v < {count}")

    def execute(self, sql):
        if self.cursor:
            self.cursor.execute(sql)
        else:
            self.queue.store.db.run(self.queue.shard, lambda cursor: cursor.execute(sql))


@pytest.fixture
def queue(store, monkeypatch):
    store.plain(f"INSERT INTO {store.table} SELECT generate_series(1, 99)")
    store.plain(f"CREATE TABLE {store.table}_beat AS SELECT 0 AS v")
    return Queue(store, monkeypatch)


def by_row(loop, rows):
    loop.queue.each(branch_last, rows, loop.save)


def through_helper(loop, rows):
    loop.queue.each(helper, rows, loop.save)


def charge_all(rows):
    if not all([post(row) for row in rows]):
        raise ValueError("declined")


def send_together(rows):
    try:
        charge_all(rows)
    except ValueError:
        logging.exception("failed")


def one_request(loop, rows):
    live = [row for row in rows if row.attempts]
    for _ in range(len(rows) - len(live)):
        loop.save()
    if not live:
        return
    try:
        1 / all([post(row) for row in live])
    except ZeroDivisionError:
        logging.exception("failed")
    for _ in live:
        loop.save()


def one_message(loop, rows):
    if not all([post(row) for row in rows if row.attempts]):
        logging.error("failed")
    loop.save(count=len(rows))


def chunks(loop, rows):
    live = [row for row in rows if row.attempts]
    for start in range(0, len(live), 5):
        send_together(live[start:start + 5])
    for _ in rows:
        loop.save()


def in_pool(function):
    def send(loop, rows):
        with ThreadPoolExecutor(4) as pool:
            for future in [pool.submit(function, row) for row in rows if row.attempts]:
                try:
                    future.result()
                except ValueError:
                    logging.exception("failed")
        loop.save(count=len(rows))

    return send


def charge_and_log(row):
    try:
        charge(row)
    except ValueError:
        logging.exception("failed")


def check(loop, send, arrivals, bad_share):
    phases = [(130, 1), (100, bad_share)]
    outage, recovery = [loop.queue.run(loop, send, *phase, arrivals) for phase in phases]
    assert "ok" not in outage[110:]
    assert set(recovery[70:]) == {"ok"}


CHORES = [
    *product([False], ["first", "last"], ["first", "last", "thread"]), (True, "first", "last"), (True, "last", "first"),
    (True, "first", ""),
]


@pytest.mark.parametrize("attempts", [1, 3])
@pytest.mark.parametrize("in_one_block, settings, heartbeat", CHORES)
def test_settings_and_heartbeats_are_no_work(queue, in_one_block, settings, heartbeat, attempts):
    queue.attempts = attempts
    check(Loop(queue, in_one_block, "search", settings, heartbeat), by_row, QUIET, 0)


@pytest.mark.parametrize("in_one_block, heartbeat", [(False, "first"), (False, "last"), (True, "last")])
@pytest.mark.parametrize("source, send", [("broker", by_row), ("broker with load", through_helper)])
def test_a_heartbeat_is_no_work_if_the_rows_come_from_elsewhere(queue, source, send, in_one_block, heartbeat):
    check(Loop(queue, in_one_block, source, "first", heartbeat, number_of_settings=1), send, [1, 0, 0, 0, 0, 0], 0.1)


@pytest.mark.parametrize("in_one_block, settings, heartbeat", CHORES)
@pytest.mark.parametrize("send", [by_row, through_helper])
def test_settings_and_heartbeats_are_no_work_if_the_rows_are_rare(queue, in_one_block, settings, heartbeat, send):
    def slow_loop(send, rows):
        loop(send, rows)
        queue.rows.clear()
        queue.time += 19

    loop = Loop(queue, in_one_block, "search", settings, heartbeat)
    assert "ok" not in queue.run(slow_loop, send, 64, 1, QUIET)[48:]
    assert set(queue.run(slow_loop, send, 160, 0.1, QUIET)[60:]) == {"ok"}


@pytest.mark.parametrize("limit", [1, 2])
def test_a_heartbeat_thread_is_no_work_while_each_search_is_full(queue, limit):
    queue.limit = limit
    check(Loop(queue, settings="first", heartbeat="thread"), by_row, [limit], 0.1)


@pytest.mark.parametrize("options", [
    {}, {"source": "claim"}, {"settings": "first", "heartbeat": "last"}, {"heartbeat": "thread"},
    {"in_one_block": True, "settings": "first"},
], ids=str)
@pytest.mark.parametrize("send", [one_request, one_message, chunks])
def test_one_error_may_fail_many_rows_that_are_given_up_later(queue, send, options):
    check(Loop(queue, **options), send, BURSTS, 0.005)


@pytest.mark.parametrize("options, send, arrivals", [
    ({}, chunks, [0, 1, 2, 3]), ({"source": "claim", "heartbeat": "first", "retries": "read"}, chunks, BURSTS),
    ({"source": "broker"}, one_request, BURSTS), ({"source": "broker", "number_of_settings": 1}, one_request, BURSTS),
])
def test_a_batch_may_be_given_up_after_a_single_attempt(queue, options, send, arrivals):
    queue.attempts = 1
    check(Loop(queue, settings="first", **options), send, arrivals, 0)


@pytest.mark.parametrize("source, limit", [("claim", 4), ("claim", 99), ("search", 1), ("broker with load", 99)])
@pytest.mark.parametrize("retries", ["", "save", "read"])
def test_a_busy_queue_may_have_bad_rows(queue, source, limit, retries):
    queue.limit = limit
    assert set(queue.run(Loop(queue, source=source, retries=retries), through_helper, 100, 0.15, BUSY)) == {"ok"}


@pytest.mark.parametrize("in_one_block", [False, True])
@pytest.mark.parametrize("function", [charge, charge_and_log])
def test_an_outage_of_a_pool_with_a_bulk_write_is_reported_until_it_ends(queue, function, in_one_block):
    check(Loop(queue, in_one_block, "claim"), in_pool(function), [20], 0)


@pytest.mark.parametrize("in_one_block", [False, True])
def test_a_row_has_not_succeeded_if_only_one_of_its_jobs_has(queue, in_one_block):
    def send(loop, rows):
        with ThreadPoolExecutor(2) as pool:
            for row in rows:
                try:
                    list(pool.map(charge, [Row(False), row]))
                except ValueError:
                    logging.exception("failed")
        loop.save(count=len(rows))
        queue.rows.clear()

    assert "ok" not in queue.run(Loop(queue, in_one_block), send, 90, 1, [3])[60:]


@pytest.mark.parametrize("in_one_block", [False, True])
def test_the_jobs_of_a_pool_prove_nothing_if_they_need_not_take_the_step(queue, in_one_block):
    def send(loop, rows):
        with ThreadPoolExecutor(1) as pool:
            list(pool.map(drain, [*rows, *[None] * 20]))
            list(pool.map(str, range(20)))
        loop.save()

    def drain(row):
        try:
            return row and attempt(row)
        except ValueError:
            logging.exception("failed")

    assert "ok" not in queue.run(Loop(queue, in_one_block, "broker"), send, 60, 1, [1])[40:]


@pytest.mark.parametrize("source, kind", [("broker", list), ("search", iter)])
def test_a_job_without_rows_is_no_success(queue, source, kind):
    def send(loop, rows):
        with ThreadPoolExecutor(1) as pool:
            pool.submit(send_together, kind(rows))
        loop.beat()

    assert "ok" not in queue.run(Loop(queue, source=source), send, 80, 1, QUIET)[60:]


def test_a_backlog_that_is_taken_one_row_at_a_time_is_work(queue):
    def send(loop, rows):
        try:
            attempt(rows[0])
        except ValueError:
            logging.exception("failed")
        loop.save()

    queue.limit = 1
    assert set(queue.run(Loop(queue), send, 120, 0.15, BUSY)) == {"ok"}
