"""Cursors and wake-ups."""

import itertools
import random
import threading
import time
from contextlib import suppress
from pathlib import Path

import pytest
from sql_fixtures import Store, engine_for, made_up_shard

import weir
import weir.sql
import weir.sqlalchemy
from weir._shard import ownership_of
from weir._sql import cursor_statements, polling
from weir._sql.positions import Inherited
from weir.testing import eventually


class Killed(Exception):
    pass


def consume_batch(store, shard, last, db=None, then=lambda: None):
    """Event n has the hash n. The table's primary key rejects an event that is handled twice."""
    def batch(tx, cursor):
        execute = getattr(tx, "exec_driver_sql", tx.execute)
        for n in range(cursor.after.id + 1, last + 1):
            if n % (shard.count or 1) == shard.keys.number and cursor.take(n, (0, n)):
                execute(store.insert(n))
        shard.stopping.set()
        then()

    shard.stopping.clear()
    (db or store.db).consume(shard, "c", batch, **store.made_up_events())


def resumed(store, parked):
    """Returns the next ownership of a parked shard, which remembers its cursors as the cluster would."""
    assert ownership_of(parked).loss().parks
    shard = store.shard(parked.token + 1, parked.name, parked.count)
    ownership_of(shard).cursors = ownership_of(parked).cursors
    return shard


def kill():
    raise Killed


def test_the_statements_are_those_of_the_format():
    page = (Path(__file__).parents[3] / "docs/reference/sql-cursor.md").read_text()
    for name, statement in vars(cursor_statements).items():
        assert not name.isupper() or statement.strip() in page


@pytest.mark.parametrize("driver, alchemy", [
    *itertools.product(["psycopg2", "pymysql", "sqlite3"], [True, False]), ("psycopg", False),
])
def test_each_event_is_handled_once_through_resizes(driver, alchemy, tmp_path):
    store = Store(driver, tmp_path)
    engine = engine_for(driver, store.connect) if alchemy else None
    db = weir.sqlalchemy.Database(engine) if alchemy else store.db
    choice = random.Random(1)
    for token, count in enumerate([2, 4, 2, 4, 3, 6], 1):
        for number in choice.sample(range(count), count - 1):
            shard = store.shard(token, str(number), count)
            with pytest.raises(Killed):
                consume_batch(store, shard, 20 * token, db, then=kill)
            consume_batch(store, shard, 20 * token - choice.randrange(15), db)
    left = 120 - len(store.values())
    heir = store.shard(9, "0", 1)
    consume_batch(store, heir, 120, db)
    assert store.values() == list(range(1, 121))
    assert heir.load == left
    store.db.close()
    if engine:
        engine.dispose()


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
def test_the_first_batch_can_roll_a_session_back(store):
    shard = store.shard(1)

    def batch(connection, cursor):
        shard.stopping.set()
        cursor.take(2, (0, 2))
        connection.connection.rollback()
        connection.exec_driver_sql(store.insert(2))

    db = weir.sqlalchemy.Database(engine_for("sqlite3", store.connect))
    db.consume(shard, "c", batch, **store.made_up_events())
    assert store.values() == [2]


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
def test_a_rollback_cannot_undo_earlier_events(store):
    def consume(shard, commits):
        def batch(connection, cursor):
            shard.stopping.set()
            for n in (2, 4):
                if commits:
                    connection.connection.commit()
                cursor.take(n, (0, n))
                connection.exec_driver_sql(store.insert(n))
            connection.connection.rollback()

        engine = engine_for("sqlite3", store.connect)
        weir.sqlalchemy.Database(engine, explicit_commits=False).consume(shard, "c", batch, **store.made_up_events())

    with pytest.raises(weir.WeirError, match="SHARD_CURSOR_MISUSED"):
        consume(store.shard(1), commits=False)
    consume(store.shard(2), commits=True)
    assert store.values() == [2]


def test_a_named_shard_resumes(store):
    for token in (1, 2):
        consume_batch(store, store.shard(token, "it's 100% ${id} ü", 0), 2 * token)
    assert store.values() == [1, 2, 3, 4]


@pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
def test_the_later_of_two_concurrent_transactions_rolls_back(store):
    shard = store.shard(1, "0", 1)
    consume_batch(store, shard, 1)

    def overtaken(tx, cursor):
        assert cursor.take(2, (0, 2))
        tx.execute(store.insert(-2))
        consume_batch(store, shard, 2)

    shard.stopping.clear()
    store.db.consume(shard, "c", overtaken, **store.made_up_events())
    assert store.values() == [1, 2]


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
@pytest.mark.parametrize("hash, id", [(0, 5), (0, 4), (1, 6)])
def test_misuse_commits_nothing_even_if_it_is_caught(store, hash, id):
    shard = store.shard(1)

    def batch(tx, cursor):
        shard.stopping.set()
        cursor.take(0, (0, 5))
        tx.execute(store.insert(5))
        with suppress(weir.WeirError):
            cursor.take(hash, (0, id))

    with pytest.raises(weir.WeirError, match="SHARD_CURSOR_MISUSED"):
        store.db.consume(shard, "c", batch, **store.made_up_events())
    assert store.values() == []


def test_a_cursor_starts_at_its_slowest_key():
    shards = [weir.Keys(number, count) for count in (1, 2, 3, 4, 5, 6, 8, 12) for number in range(count)]
    for seed in range(300):
        choice = random.Random(seed)
        own = choice.choice(shards)
        rows = {k: weir.sql.Position(id=choice.randrange(100)) for k in choice.sample(shards, 20) if k.overlaps(own)}
        slowest = min(
            max((at for k, at in rows.items() if hash % k.count == k.number), default=(0, 0))
            for hash in range(own.number, 120, own.count)
        )
        assert Inherited(own, rows).lowest == slowest, seed


@pytest.mark.parametrize("name, count, hash", [("1", 4, 9), ("a", 0, weir.key_hash("a"))])
def test_a_signal_during_a_poll_ends_the_next_wait(monkeypatch, name, count, hash):
    shard = made_up_shard("g", 1, name, count)
    waker = weir.sql.Waker()
    ended = []

    class Recorded(threading.Event):
        def wait(self, timeout):
            ended.append(self.is_set())
            return self.is_set()

    steps = iter([lambda: waker.wake(hash), lambda: waker.wake(hash + 1), waker.wake_all, shard.stopping.set])
    with monkeypatch.context() as patch:
        patch.setattr(threading, "Event", Recorded)
        polling.repeat(shard, lambda: next(steps)(), 60, waker)
    assert ended == [True, False, True, True]
    assert not waker._pollers


def test_a_lost_cursor_is_an_error_until_it_is_started_again_on_purpose(store):
    shard = store.shard(1, "0", 1)
    consume_batch(store, shard, 2)
    store.plain(f"DELETE FROM weir_shard_cursor WHERE group_name = '{store.group}'")
    with pytest.raises(weir.NotOwner, match="SHARD_CURSOR_LOST") as lost:
        consume_batch(store, shard, 2)
    store.plain(f"DELETE FROM {store.table}")
    store.plain(str(lost.value).partition(" run: ")[2])
    consume_batch(store, resumed(store, shard), 2)
    assert store.values() == [1, 2]


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
def test_a_new_shard_hides_no_loss_and_a_backup_of_release_050_is_none(store):
    old, new = store.shard(1, "old", 0), store.shard(1, "new", 0)
    store.plain(cursor_statements.TABLE.replace("${text}", "TEXT"))
    backup = f"INSERT INTO weir_shard_cursor VALUES ('{store.group}', 'c', 0, 'old', 0, 1)"
    store.plain(backup)
    consume_batch(store, old, 2)
    store.plain("DROP TABLE weir_shard_cursor")
    consume_batch(store, new, 0)
    with pytest.raises(weir.NotOwner, match="SHARD_CURSOR_LOST"):
        consume_batch(store, old, 2)
    for statement in ("DELETE FROM weir_shard_cursor", f"DELETE FROM {store.table}", backup):
        store.plain(statement)
    consume_batch(store, resumed(store, old), 3)
    assert store.values() == [2, 3]


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
def test_the_cluster_remembers_a_cursor_beyond_its_tables_and_workers(store, weir_cluster):
    errors = []

    def handler(shard):
        try:
            consume_batch(store, shard, 3)
        except weir.NotOwner as error:
            errors.append(str(error).partition(":")[0])
            return
        shard.stopping.clear()
        shard.stopping.wait()

    first = weir_cluster.start(handler, store.group, count=1)
    eventually(lambda: weir_cluster.owner(store.group, "0"))
    eventually(lambda: "sqlite.c=" in str(weir_cluster.command("group", "shards", store.group)))
    first.stop()
    for table in ("weir_shard_cursor", "weir_shard_fence"):
        store.plain(f"DROP TABLE {table}")
    weir_cluster.start(handler, store.group, count=1)
    eventually(lambda: weir_cluster.command("group", "shards", store.group)["shards"][0]["parked"])
    assert errors == ["SHARD_CURSOR_LOST"], "although the handler has caught the error"
    assert store.plain("SELECT name FROM sqlite_master WHERE name = 'weir_shard_cursor'") == []


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
def test_forbid_ddl_covers_the_cursor(store, weir_cluster):
    store.write(store.shard(1, "other", 0, cluster="another"), 0)
    store.plain("DELETE FROM weir_shard_fence")
    weir_cluster.command("group", "create", store.group, "--shards", "1")
    weir_cluster.start(lambda shard: consume_batch(store, shard, 1), store.group, forbid_ddl=True)
    eventually(lambda: "run no DDL" in str(weir_cluster.command("group", "shards", store.group)))
    assert store.plain("SELECT name FROM sqlite_master WHERE name = 'weir_shard_cursor'") == []


@pytest.mark.parametrize("store", ["sqlite3"], indirect=True)
def test_a_cursor_that_cannot_advance_backs_off(store):
    shard = store.shard(1, "0", 1)
    consume_batch(store, shard, 1)
    store.plain("CREATE TRIGGER hide BEFORE UPDATE ON weir_shard_cursor BEGIN SELECT RAISE(IGNORE); END")
    calls = []

    def batch(tx, cursor):
        cursor.take(2, (0, 2))
        calls.append(time.monotonic())
        if len(calls) == 8:
            shard.stopping.set()

    shard.stopping.clear()
    store.db.consume(shard, "c", batch, **store.made_up_events())
    assert calls[-1] - calls[-2] > 0.3, "the seventh pause, after they have doubled from at least 5 ms"


@pytest.mark.parametrize("before, after", [(10, 14), (12, 10)], ids=["own row unchanged", "own row had passed"])
def test_a_cursor_notices_that_a_restore_has_rewound_its_predecessors(store, before, after):
    consume_batch(store, store.shard(1, "0", 1), 10)
    heir = store.shard(2, "0", 2)
    restored = []

    def batch(tx, cursor):
        events = [n for n in range(cursor.after.id + 1, (after if restored else before) + 1) if n % 2 == 0]
        for n in events:
            if cursor.take(n, (0, n)):
                tx.execute(store.insert(n))
        if not events and restored:
            heir.stopping.set()
        elif not events:
            restored.append(True)
            tx.execute(f"DELETE FROM {store.table}")
            tx.execute(f"UPDATE weir_shard_cursor SET last_id = 0 WHERE group_name = '{store.group}'")

    store.db.consume(heir, "c", batch, **store.made_up_events())
    assert store.values() == list(range(2, after + 1, 2))
