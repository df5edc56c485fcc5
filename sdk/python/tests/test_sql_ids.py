"""Cursors whose ids start again, and events that appear behind a cursor."""

import os
import random
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import psycopg2
import pytest
from sql_fixtures import Store, connect

import weir
from weir._shard import ownership_of
from weir._sql import lookout
from weir._sql.dialects import Link
from weir._sql.gaps import MAX_GAPS, Gaps, Range
from weir.testing import eventually

on_postgres = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
on_each_database = pytest.mark.parametrize("store", ["psycopg", "pymysql", "sqlite3"], indirect=True)
SERIAL = "CREATE TABLE {0} (id bigserial PRIMARY KEY)"
PRODUCE = "INSERT INTO {0} DEFAULT VALUES"
ISSUED = "last_value - (NOT is_called)::int"


class Consumed(Exception):
    pass


@pytest.fixture(autouse=True)
def frequent_reviews(monkeypatch):
    monkeypatch.setattr(lookout, "REVIEW_EVERY", 0.05)


def produce(count):
    return f"INSERT INTO {{0}} SELECT FROM generate_series(1, {count})"


def run(store, *statements):
    for statement in statements:
        store.plain(statement.format(f"e{store.group}"))


def serial(store, *statements):
    run(store, SERIAL, *statements)
    return {"table": f"e{store.group}", "column": "id"}


def counted(store, issued, rows):
    run(store, "CREATE TABLE {0} (id BIGINT PRIMARY KEY)", "CREATE TABLE {0}_counter (id BIGINT)",
        f"INSERT INTO {{0}}_counter VALUES ({issued})", f"INSERT INTO {{0}} VALUES {rows}")
    return {"table": f"e{store.group}", "column": "id", "counter": f"e{store.group}_counter"}


def copy(store, shard, events, tx, cursor):
    """Copies the ids of the shard's events to the store's table, and returns those that it has read."""
    tx.execute(f"SELECT id FROM {events['table']} WHERE id > {cursor.after.id} ORDER BY id")
    ids = [id for id, in tx.fetchall() if id % shard.count == shard.keys.number]
    for id in ids:
        if cursor.take(id, (0, id)):
            tx.execute(store.insert(id))
    return ids


def drain(store, shard, events):
    def batch(tx, cursor):
        if not copy(store, shard, events, tx, cursor):
            raise Consumed

    with suppress(Consumed):
        store.db.consume(shard, "c", batch, **events)


@contextmanager
def draining(store, events, shard=None, before_read=lambda: None):
    """Yields the future of a consumer in the background."""
    shard = shard or store.shard(1, count=1)

    def batch(tx, cursor):
        before_read()
        copy(store, shard, events, tx, cursor)

    with ThreadPoolExecutor() as threads:
        try:
            yield threads.submit(store.db.consume, shard, "c", batch, 0.02, **events)
        finally:
            shard.stopping.set()


def observe(monkeypatch, text, *replacements):
    """Replaces parts of all statements, and returns a function that waits for further queries with some text."""
    sent = []
    expand, query = Link.expand, Link.query

    def rewritten(link, statement, **more):
        statement = expand(link, statement, **more)
        for old, new in zip(replacements[::2], replacements[1::2]):
            statement = statement.replace(old, new)
        return statement

    def recorded(link, statement, **more):
        rows = query(link, statement, **more)
        sent.extend([statement] * (text in statement))
        return rows

    def await_more(count=2):
        enough = len(sent) + count
        eventually(lambda: len(sent) >= enough)

    monkeypatch.setattr(Link, "expand", rewritten)
    monkeypatch.setattr(Link, "query", recorded)
    await_more.sent = sent
    return await_more


@on_each_database
def test_a_cursor_takes_no_id_that_only_its_own_snapshot_has_seen(store):
    """A snapshot of MariaDB can have the id 3 and lack 2."""
    events, taken = counted(store, 3, "(1)"), []

    def batch(tx, cursor):
        if cursor.after.id == 3:
            raise Consumed
        taken.append(cursor.take(0, (0, 3)))
        if len(taken) == 1:
            tx.execute(f"INSERT INTO {events['table']} VALUES (3)")

    with pytest.raises(Consumed):
        store.db.consume(store.shard(1), "c", batch, **events)
    assert not taken[0]


@on_each_database
def test_a_cursor_refuses_a_row_whose_id_was_never_issued(store):
    if store.driver == "psycopg":
        events, remedy = serial(store, produce(2), "INSERT INTO {0} VALUES (1000)"), "SELECT setval('{0}_id_seq', 1000)"
    else:
        events, remedy = counted(store, 2, "(1), (2), (1000)"), "UPDATE {0}_counter SET id = 1000"
    shard = store.shard(1, count=1)
    with pytest.raises(weir.WeirError, match="^SHARD_CURSOR_UNSAFE.*has the id 1000, but .* is 2,"):
        drain(store, shard, events)
    assert store.values() == []
    run(store, remedy)
    drain(store, shard, events)
    assert store.values() == [1, 2, 1000]


@on_each_database
def test_a_running_cursor_is_parked_when_its_ids_start_again(store):
    if store.driver == "psycopg":
        events, restart = serial(store, produce(3)), ["TRUNCATE {0} RESTART IDENTITY"]
    else:
        events, restart = counted(store, 3, "(1), (2), (3)"), ["DELETE FROM {0}", "UPDATE {0}_counter SET id = 0"]
    shard = store.shard(1, count=1)
    with draining(store, events, shard) as running:
        eventually(lambda: store.values() == [1, 2, 3])
        run(store, *restart)
        with pytest.raises(weir.NotOwner, match="^SHARD_CURSOR_AHEAD: .*has passed the id 3, but .* is 0,"):
            running.result(60)
    assert ownership_of(shard).loss().parks


@on_each_database
def test_no_shard_goes_on_alone_when_the_ids_start_again(store, monkeypatch):
    monkeypatch.setattr(lookout, "REVIEW_EVERY", 600)
    events, batches = counted(store, 8, "(6), (8)"), []
    drain(store, store.shard(1), events)
    with draining(store, events, store.shard(1, "1"), lambda: batches.append(1)) as running:
        eventually(lambda: len(batches) > 1)
        run(store, "DELETE FROM {0}", "UPDATE {0}_counter SET id = 1", "INSERT INTO {0} VALUES (1)")
        with pytest.raises(weir.NotOwner, match="^SHARD_CURSOR_AHEAD: .*has passed the id 8, but .* is 1,"):
            running.result(60)
    assert store.values() == [6, 8]


@on_postgres
def test_the_first_owner_in_a_database_records_its_ids_too(store, monkeypatch):
    store.plain(f"CREATE SCHEMA s{store.group}")
    monkeypatch.setenv("PGOPTIONS", f"-c search_path=s{store.group}")
    store.plain(f"CREATE TABLE {store.table} (v int)")
    events = serial(store, produce(2))
    drain(store, store.shard(1, count=1), events)
    run(store, "TRUNCATE {0} RESTART IDENTITY", produce(3))
    with pytest.raises(weir.NotOwner, match="^SHARD_CURSOR_AHEAD"):
        drain(store, store.shard(2, count=1), events)


@on_postgres
@pytest.mark.parametrize("migration, suffix, parks", [
    (["TRUNCATE {0} RESTART IDENTITY", produce(6)], "", True),
    (["TRUNCATE {0} RESTART IDENTITY", produce(6), "GRANT SELECT ON {0}_id_seq TO PUBLIC"], "", True),
    (["DROP TABLE {0}", SERIAL, produce(6)], "", True),
    ([produce(2), "ALTER TABLE {0} RENAME TO {0}_2"], "_2", True),
    (["DROP TABLE {0}", SERIAL, "SELECT setval('{0}_id_seq', 4)", produce(2)], "", False),
    (["ALTER SEQUENCE {0}_id_seq MAXVALUE 99", produce(2)], "", False),
], ids=["restarted", "granted", "created again", "another table", "continued", "altered"])
def test_a_cursor_tells_its_table_from_another(store, migration, suffix, parks):
    events = serial(store, produce(4))
    drain(store, store.shard(1, count=1), events)
    run(store, *migration)
    events["table"] += suffix
    if parks:
        with pytest.raises(weir.NotOwner, match="^SHARD_CURSOR_AHEAD: .*has been replaced") as parked:
            drain(store, store.shard(2), events)
        assert store.values() == [1, 2, 3, 4]
        store.plain(str(parked.value).partition(", and run: ")[2])
    drain(store, store.shard(3), events)
    assert store.values() == [1, 2, 3, 4, 6]


@on_postgres
@pytest.mark.parametrize("off, schema, before, others, after", [
    (["'RowExclusiveLock'", "'none'"], PRODUCE, "BEGIN;" + PRODUCE, PRODUCE, "COMMIT"),
    (["seqcache > 1", "false"], "ALTER SEQUENCE {0}_id_seq CACHE 20", PRODUCE, PRODUCE, PRODUCE),
    (["seqincrement > 1", "false"], "ALTER SEQUENCE {0}_id_seq INCREMENT BY 50", PRODUCE, PRODUCE,
     "INSERT INTO {0} VALUES (2)"),
    ([ISSUED, "9999"], PRODUCE, "SELECT", "INSERT INTO {0} VALUES (1000)", PRODUCE),
    ([], PRODUCE, "SELECT nextval('{0}_id_seq')", PRODUCE, "INSERT INTO {0} VALUES (2)"),
], ids=["wait for writers", "refusal of a cache", "refusal of blocks", "refusal of a high id", "none, for an early id"])
def test_a_cursor_reports_what_it_has_skipped_without_a_protection(
    store, monkeypatch, off, schema, before, others, after,
):
    observe(monkeypatch, "", *off)
    events = serial(store, schema)
    with closing(connect("psycopg2", store.address, autocommit=True)) as slow:
        slow.cursor().execute(before.format(events["table"]))
        run(store, others)
        with draining(store, events) as running:
            eventually(lambda: len(store.values()) == 2)
            slow.cursor().execute(after.format(events["table"]))
            with pytest.raises(weir.NotOwner, match=r"^SHARD_CURSOR_SKIPPED: .*their ids are 2\. Other"):
                running.result(60)
    assert 2 not in store.values()


@on_postgres
def test_a_cursor_reports_what_it_has_skipped_without_the_check_of_its_ids(store, monkeypatch):
    await_reviews = observe(monkeypatch, "coalesce(min(e.", ISSUED, "9999", "pg_relation_filenode(seqrelid)", "0")
    with draining(store, serial(store, produce(3))) as running:
        eventually(lambda: store.values() == [1, 2, 3])
        run(store, "TRUNCATE {0} RESTART IDENTITY")
        await_reviews()
        run(store, produce(2))
        with pytest.raises(weir.NotOwner, match=r"^SHARD_CURSOR_SKIPPED: .*their ids are 1 to 2\."):
            running.result(60)


@on_each_database
def test_deletions_neither_raise_the_alarm_nor_hide_late_events(store, monkeypatch):
    await_reviews = observe(monkeypatch, "coalesce(min(e.")
    shard = store.shard(1, count=1)
    events = counted(store, 100, "(1), (2), (3), (10), (11), (12), (51)")
    with draining(store, events, shard) as running:
        eventually(lambda: len(store.values()) == 7)
        run(store, "DELETE FROM {0} WHERE id IN (1, 10, 11, 51)")
        await_reviews()
        assert not running.done()
        run(store, "INSERT INTO {0} VALUES (4), (5), (7)")
        with pytest.raises(weir.NotOwner, match=r"^SHARD_CURSOR_SKIPPED: .*their ids are 4 to 5, 7\. Other"):
            running.result(60)
    assert ownership_of(shard).loss().parks
    run(store, "INSERT INTO {0} VALUES (6)")  # while no shard reads the table
    with draining(store, events, store.shard(2, count=1)) as running, pytest.raises(weir.NotOwner, match="ids are 6"):
        running.result(60)


def test_a_cursor_waits_for_a_prepared_transaction_after_a_backend_has_crashed(monkeypatch, tmp_path):
    """The postmaster survives, and recovery gives the prepared transaction another name in pg_locks."""
    def crash():
        if wanted.is_set() and not recovered.is_set():
            with closing(store.connect()) as victim:
                os.kill(victim.get_backend_pid(), signal.SIGKILL)
            eventually(has_recovered)
            recovered.set()

    def has_recovered():
        with suppress(psycopg2.Error):
            return store.plain("SELECT 1 FROM pg_stat_bgwriter, pg_prepared_xacts WHERE stats_reset > prepared")

    monkeypatch.setenv("POSTGRES_URL", os.environ["POSTGRES_TO_CRASH_URL"])
    store, wanted, recovered = Store("psycopg2 with autocommit", tmp_path), threading.Event(), threading.Event()
    await_probes = observe(monkeypatch, "pg_locks\n")
    events = serial(store, "BEGIN;" + PRODUCE + "; PREPARE TRANSACTION 'late'", PRODUCE)
    with closing(store.db), draining(store, events, before_read=crash):
        await_probes()
        wanted.set()
        assert recovered.wait(60)
        await_probes(3)
        assert store.values() == []
        store.plain("COMMIT PREPARED 'late'")
        eventually(lambda: store.values() == [1, 2])


@on_postgres
def test_held_cursors_share_their_queries_of_the_locks(store, monkeypatch):
    monkeypatch.setattr(lookout, "REVIEW_EVERY", 5.0)
    monkeypatch.setattr(lookout, "BLOCKED_AFTER", 1.0)
    queries, events = observe(monkeypatch, "pg_locks").sent, serial(store)
    shards, polls = [store.shard(1, str(n), 8) for n in range(8)], []

    def consume(shard):
        store.db.consume(shard, "c", lambda *args: polls.append(copy(store, shard, events, *args)), 0.1, **events)

    with closing(store.connect()) as slow, ThreadPoolExecutor(8) as threads:
        slow.cursor().execute(PRODUCE.format(events["table"]))
        run(store, produce(8))
        running = threads.map(consume, shards)
        try:
            eventually(lambda: all("SHARD_CURSOR_BLOCKED" in str(ownership_of(s).stall()) for s in shards))
            del queries[:], polls[:]
            eventually(lambda: len(polls) >= 80)
            assert len(queries) < len(polls) / 2
        finally:
            for shard in shards:
                shard.stopping.set()
        list(running)


def runs_of(ids):
    return [Range(*run) for run in zip([i for i in ids if i - 1 not in ids], [i for i in ids if i + 1 not in ids])]


def test_a_range_without_runs_has_the_other_ids():
    for seed in range(500):
        chance = random.Random(seed)
        low = chance.randrange(10)
        high = low + chance.randrange(10)
        present = [id for id in range(20) if chance.random() < 0.5]
        missing = [id for id in range(low, high + 1) if id not in present]
        assert list(Range(low, high).without(runs_of(present))) == runs_of(missing), seed


def test_a_gap_is_reviewed_less_often_as_it_ages():
    gaps = Gaps()
    gaps.end_scan(Range(1, 3), runs_of([1, 3]))
    assert 60 <= sum(len(gaps.due(now)) for now in range(5, 3600, 5)) <= 70, "one a minute, and more at first"


def test_the_floor_stands_for_deleted_events_and_their_gaps():
    gaps = Gaps()
    gaps.end_scan(Range(1, 9), runs_of([1, 3, 4, 5, 6, 9]))
    gaps.end_scan(Range(1, 9), [Range(1, 9)])
    gaps.end_review(5)
    gaps.end_review(2)
    assert gaps.due(1) == [(1, 4), (7, 8)], "neither a later scan nor a late event closes a gap"
    gaps.reported(runs_of([2, 8]))
    assert gaps.due(2) == [(1, 1), (3, 4), (7, 7)]


def test_the_highest_gaps_are_kept():
    gaps = Gaps()
    gaps.end_scan(Range(1, 4 * MAX_GAPS), [Range(id, id) for id in range(2, 4 * MAX_GAPS + 1, 2)])
    assert gaps.due(1) == [(id, id) for id in range(2 * MAX_GAPS + 1, 4 * MAX_GAPS, 2)]
