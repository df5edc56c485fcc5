"""The turns of slow transactions, beside nested ones, other threads and the progress deadline."""

import contextvars
import math
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from sql_fixtures import Store

import weir.django
import weir.sql
from weir._shard import ownership_of
from weir._sql import slow
from weir.testing import eventually

weir.django.allow_unfenced_threads()


@pytest.fixture
def postgres(tmp_path, monkeypatch, in_handler):
    """Every transaction counts as slow, and waits for its turn however long that takes."""
    monkeypatch.setattr(slow.Work, "waits_until", lambda _: math.inf)
    monkeypatch.setattr(slow, "SLOW_AFTER", 0.0)
    store = Store("psycopg", tmp_path)
    yield store
    store.db.close()


@pytest.fixture
def db(postgres):
    """Its share has one turn."""
    with closing(weir.sql.Database(postgres.connect, 3)) as db:
        yield db


@pytest.fixture
def shards(postgres):
    return [postgres.shard(1, name, 0) for name in "ab"]


@pytest.fixture
def start(db, shards):
    """Runs a function in a thread of the handler. The stop ends every wait for a turn."""
    with ThreadPoolExecutor() as threads:
        yield lambda *call: threads.submit(contextvars.copy_context().run, *call)
        for shard in shards:
            shard.stopping.set()


def waiting(db):
    return slow.slow_share(db._jobs()[0])._waiting


@pytest.mark.parametrize("outer, read_only", [(0, False), (0, True), (1, False)])
def test_a_nested_transaction_waits_for_no_turn(postgres, db, shards, start, outer, read_only):
    def copy(value):
        with db.transaction(shards[outer], read_only):
            db.run(shards[0], lambda tx: tx.execute(postgres.insert(value)))

    for value in (1, 2):
        start(copy, value).result(10)
    assert postgres.values() == [1, 2]


def test_a_job_that_a_transaction_gives_to_an_executor_waits_for_no_turn(db, shards):
    """With Django, such a job counts as a part of the handler."""
    with ThreadPoolExecutor() as jobs:
        try:
            for _ in range(2):
                with db.transaction(shards[0]):
                    jobs.submit(db.run, shards[0], lambda tx: None).result(10)
        finally:
            shards[0].stopping.set()


def test_a_wait_for_a_turn_does_not_hide_that_its_holder_hangs(db, shards, start):
    shard, entered = shards[0], threading.Event()
    db.run(shard, lambda tx: None)
    start(db.run, shard, lambda tx: (entered.set(), shard.stopping.wait()))
    assert entered.wait(10)
    before = ownership_of(shard).progressed_at
    start(db.run, shard, lambda tx: None)
    eventually(lambda: waiting(db))
    time.sleep(0.1)
    assert ownership_of(shard).progressed_at == before


def test_a_thread_that_a_poll_has_started_waits_by_itself(db, shards, start):
    """With the loop's event, either could clear the other's signal, and sleep with its turn."""
    shard, contexts, entered = shards[0], [], threading.Event()
    start(db.poll, shard, lambda tx: contexts.append(contextvars.copy_context()) or 0, 0.01)
    eventually(lambda: len(contexts) > 1)
    db.run(shards[1], lambda tx: None)
    start(db.run, shards[1], lambda tx: (entered.set(), shard.stopping.wait()))
    assert entered.wait(10)
    start(contexts[0].run, db.run, shard, lambda tx: None)
    eventually(lambda: len(waiting(db)) == 2)
    assert len({turn._woken for turn in waiting(db)}) == 2


def test_work_that_was_slow_once_does_not_wait_for_a_holder_that_hangs(db, shards, start, monkeypatch):
    monkeypatch.undo()
    entered, began = threading.Event(), time.monotonic()
    for shard in reversed(shards):
        db.run(shard, lambda tx: time.sleep(1.0))
    start(db.run, shards[1], lambda tx: (entered.set(), shards[1].stopping.wait()))
    assert entered.wait(10)
    start(db.run, shards[0], lambda tx: None).result(30)
    assert time.monotonic() - began >= 3.0, "two slow transactions, and a wait as long as one"
    assert not waiting(db)
