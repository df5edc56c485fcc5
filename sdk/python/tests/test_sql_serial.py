"""Cursors over ids that can commit out of order."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest
from sql_fixtures import connect

import weir
import weir.sql
from weir._shard import ownership_of
from weir._sql import lookout
from weir._sql.horizon import Horizons, Identity, Sample
from weir.testing import eventually

on_postgres = pytest.mark.parametrize("store", ["psycopg2", "psycopg"], indirect=True)
PRODUCE = "INSERT INTO {0} DEFAULT VALUES"
DRAW, INSERT_DRAWN = "SELECT nextval('{0}_id_seq')", "INSERT INTO {0} VALUES (currval('{0}_id_seq'))"


class Consumed(Exception):
    pass


def stop(tx, cursor):
    raise Consumed


@pytest.fixture
def events(store):
    store.plain(f"CREATE TABLE e{store.group} (id bigserial PRIMARY KEY)")
    return f"e{store.group}"


@contextmanager
def session(store, events):
    """Yields a function that runs statements on a connection of its own."""
    with closing(connect("psycopg2", store.address, autocommit=True)) as connection:
        yield lambda *statements: [connection.cursor().execute(text.format(events)) for text in statements]


@contextmanager
def following(store, events, shard, before_read=lambda: None):
    """Copies the ids to the store's table in the background. Yields a function that checks that none is taken."""
    declined = []

    def batch(tx, cursor):
        before_read()
        tx.execute(f"SELECT id FROM {events} WHERE id > {cursor.after.id} ORDER BY id")
        for id, in tx.fetchall():
            if cursor.take(0, (0, id)):
                tx.execute(store.insert(id))
            else:
                declined.append(id)

    def assert_held_back():
        enough = len(declined) + 4
        eventually(lambda: len(declined) >= enough or store.values() or running.done())
        assert store.values() == []

    with ThreadPoolExecutor() as threads:
        running = threads.submit(store.db.consume, shard, "c", batch, 0.02, table=events, column="id")
        try:
            yield assert_held_back
        finally:
            shard.stopping.set()
            running.result()


@on_postgres
@pytest.mark.parametrize("before, after, handled", [
    ([PRODUCE], ["COMMIT"], [1, 2]), ([PRODUCE], ["ROLLBACK"], [2]), ([DRAW], [INSERT_DRAWN, "COMMIT"], [1, 2]),
], ids=["late commit", "rollback", "separate nextval"])
def test_a_cursor_waits_for_a_lower_id(store, events, before, after, handled):
    with session(store, events) as first, following(store, events, store.shard(1)) as assert_held_back:
        first("BEGIN", *before)
        store.plain(PRODUCE.format(events))
        assert_held_back()
        first(*after)
        eventually(lambda: store.values() == handled)


@on_postgres
def test_health_names_a_writer_also_after_it_is_prepared(store, events, monkeypatch):
    monkeypatch.setattr(lookout, "BLOCKED_AFTER", 0.1)
    shard = store.shard(1)

    def await_stall(text):
        eventually(lambda: text in str(ownership_of(shard).stall()))
        assert ownership_of(shard).stall().reason == "SHARD_CURSOR_BLOCKED"

    with session(store, events) as first, following(store, events, shard) as assert_held_back:
        first("SET application_name = importer", "BEGIN", PRODUCE)
        store.plain(PRODUCE.format(events))
        await_stall('application "importer", in a transaction for ')
        first("PREPARE TRANSACTION '{0}'")
        try:
            await_stall("the prepared transaction")
            assert_held_back()
        finally:
            first("COMMIT PREPARED '{0}'")
        eventually(lambda: store.values() == [1, 2] and not ownership_of(shard).stall())


@on_postgres
def test_a_transaction_uses_no_horizon_that_is_newer_than_its_snapshot(store, events):
    def repeatable():
        connection = store.connect()
        connection.cursor().execute("SET default_transaction_isolation = 'repeatable read'")
        return connection

    def batch(tx, cursor):
        tx.execute(f"SELECT id FROM {events} WHERE id > {cursor.after.id} ORDER BY id")
        ids = [id for id, in tx.fetchall()]
        if not snapshots:
            first("COMMIT")
            with pytest.raises(Consumed):  # this shard's probe raises the horizon that both share
                db.consume(store.shard(1, "1"), "c", stop, table=events, column="id")
        snapshots.append(ids)
        taken.extend(id for id in ids if cursor.take(0, (0, id)))
        if not ids:
            raise Consumed

    snapshots, taken = [], []
    with closing(weir.sql.Database(repeatable)) as db, session(store, events) as first:
        first("BEGIN", PRODUCE)
        store.plain(PRODUCE.format(events))
        with pytest.raises(Consumed):
            db.consume(store.shard(1), "c", batch, table=events, column="id")
    assert (snapshots[0], taken) == ([2], [1, 2])


@on_postgres
def test_a_cursor_advances_while_the_table_always_has_a_writer(store, events):
    deadline = time.monotonic() + 60
    with session(store, events) as older, session(store, events) as newer, following(store, events, store.shard(1)):
        older("BEGIN", PRODUCE)
        while len(store.values()) < 20:
            assert time.monotonic() < deadline, "the horizon does not rise"
            newer("BEGIN", PRODUCE)
            store.plain(PRODUCE.format(events))
            older("COMMIT")
            older, newer = newer, older
        older("COMMIT")
        eventually(lambda: store.values() == store.plain(f"SELECT id FROM {events} ORDER BY id"))


@on_postgres
def test_a_cursor_forgets_its_horizon_after_a_restore(store, events):
    restored = threading.Event()

    def restore():
        if store.values() and not restored.is_set():
            first("DELETE FROM {0}", f"DELETE FROM {store.table}")
            first(f"UPDATE weir_shard_cursor SET last_id = 0 WHERE group_name = '{store.group}' AND shard_count > 0")
            first("SELECT setval('{0}_id_seq', 1, false)", "BEGIN", PRODUCE)
            store.plain(f"INSERT INTO {events} VALUES (setval('{events}_id_seq', 3))")
            restored.set()

    store.plain(f"INSERT INTO {events} SELECT FROM generate_series(1, 3)")
    with session(store, events) as first, following(store, events, store.shard(1), restore) as assert_held_back:
        assert restored.wait(60)
        assert_held_back()
        first("COMMIT")
        eventually(lambda: store.values() == [1, 3])


@on_postgres
def test_a_cursor_uses_no_horizon_of_another_server(store, events):
    failed_over = threading.Event()

    def fail_over():
        if not failed_over.is_set():
            horizons = lookout._horizons[store.db][events, "id", ""]
            see(horizons, 4, server=1, identity=horizons.current.identity)
            first("BEGIN", PRODUCE)
            store.plain(PRODUCE.format(events))
            failed_over.set()

    with session(store, events) as first, following(store, events, store.shard(1), fail_over) as assert_held_back:
        assert failed_over.wait(60)
        assert_held_back()
        first("COMMIT")
        eventually(lambda: store.values() == [1, 2])


@on_postgres
def test_a_cursor_notices_that_a_sequence_begins_to_cache(store, events):
    def batch(tx, cursor):
        store.plain(f"ALTER SEQUENCE {events}_id_seq CACHE 20; {PRODUCE.format(events)}")
        assert not cursor.take(0, (0, 1))

    with pytest.raises(weir.WeirError, match="SHARD_CURSOR_UNSAFE.*CACHE 1"):
        store.db.consume(store.shard(1), "c", batch, table=events, column="id")


@on_postgres
def test_a_cursor_rejects_an_id_that_its_table_lacks_and_a_second_table(store, events):
    shard = store.shard(1)
    with pytest.raises(weir.WeirError, match="SHARD_CURSOR_MISUSED.*none as high"):
        store.db.consume(shard, "c", lambda tx, cursor: cursor.take(0, (0, 7)), table=events, column="id")
    with pytest.raises(weir.WeirError, match="SHARD_CURSOR_MISUSED.*already follows"):
        store.db.consume(shard, "c", stop, table=store.table, column="v")


# The definition of a column, and a part of the refusal, or None if it is accepted.
ANY_DATABASE = {"BIGINT PRIMARY KEY": "name that table", "INT DEFAULT 0": "name that table", "TEXT": "not an integer"}
COLUMNS = {
    "psycopg2": {
        "serial": None, "int GENERATED ALWAYS AS IDENTITY": None, "bigint DEFAULT txid_current()": "computes",
        "int GENERATED ALWAYS AS IDENTITY (CACHE 20)": "CACHE 1", "int GENERATED ALWAYS AS IDENTITY (CYCLE)": "CYCLE",
        "int GENERATED ALWAYS AS IDENTITY (INCREMENT -1)": "descends",
        "int GENERATED ALWAYS AS IDENTITY (INCREMENT 50)": "INCREMENT BY 1",
    },
    "pymysql": {"SERIAL": "AUTO_INCREMENT", "BIGINT DEFAULT (uuid_short())": "computes"},
    "sqlite3": {"INTEGER PRIMARY KEY": "reuses", "INTEGER PRIMARY KEY AUTOINCREMENT": None},
}


@pytest.mark.parametrize("store", list(COLUMNS), indirect=True)
def test_a_cursor_refuses_a_table_whose_ids_it_cannot_trust(store):
    def check(table, column, refusal, counter=""):
        pattern = refusal and f"^SHARD_CURSOR_UNSAFE.*{refusal}"
        with pytest.raises(weir.WeirError if refusal else Consumed, match=pattern):
            store.db.consume(store.shard(1), "c", stop, table=table, column=column, counter=counter)

    for n, (definition, refusal) in enumerate({**ANY_DATABASE, **COLUMNS[store.driver]}.items()):
        store.plain(f"CREATE TABLE {store.table}_{n} (id {definition})")
        check(f"{store.table}_{n}", "id", refusal)
    store.plain(f"CREATE VIEW {store.table}_view AS SELECT * FROM {store.table}")
    check(f"{store.table}_view", "v", "a view")
    check("absent", "id", "does not exist")
    check(store.table, "absent", "does not exist")

    odd = f"{store.table} \"${{id}}' %s"
    quoted = f"`{odd}`" if store.driver == "pymysql" else '"' + odd.replace('"', '""') + '"'
    schema = {"psycopg2": "'public'", "pymysql": "DATABASE()", "sqlite3": "'main'"}[store.driver]
    store.plain(f"CREATE TABLE {quoted} ({quoted} INT)")
    check(f"{store.plain(f'SELECT {schema}')[0]}.{odd}", odd, None, counter=odd)


def see(horizons, maximum, *writers, server=1, identity=Identity(), version=None):
    version = horizons.version if version is None else version
    passed, gaps = horizons.end_probe(Sample(maximum, maximum, identity, server, False, frozenset(writers), version))
    gaps.end_scan(passed, [passed])
    return horizons.current.id


def test_the_horizon_rises_as_the_writers_of_each_maximum_end():
    h = Horizons()
    assert [see(h, 5), see(h, 7, "1@a"), see(h, 9, "1@a", "2@b"), see(h, 9, "2@b", "3@c")] == [5, 5, 5, 7]
    assert [see(h, 9, "@x"), see(h, 9, "@y")] == [7, 9], "a writer may have been prepared, but only once"
    assert [see(h, 8, "1@a"), see(h, 9), see(h, 9, "1@a", server=2)] == [0, 9, 0], "the database has gone back"


def test_a_new_consumer_takes_over_only_a_recent_horizon():
    h = Horizons()
    h.join(0)
    see(h, 9)
    h.join(0.001)
    assert see(h, 10, "1@a") == 9
    h.join(60)
    assert see(h, 10, "1@a") == 0


def test_the_horizon_ignores_a_probe_that_another_has_overtaken():
    h = Horizons()
    slow = h.version
    see(h, 7, "1@a")
    assert see(h, 7, version=slow) == 0


def test_the_horizon_remembers_little_behind_a_long_writer():
    h = Horizons()
    assert not any(see(h, n + 1, "1@long", f"2@{n}") for n in range(1000))
    assert len(h._pending) == 2
    assert see(h, 1000, "2@999") == 999
