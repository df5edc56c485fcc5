"""The XA transactions on MySQL and MariaDB, through each layer of the package."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial

import django.db
import pymysql
import pytest
import sqlalchemy
from sql_fixtures import connect, engine_for

import weir
import weir.django
import weir.sql
import weir.sqlalchemy
from weir._sql import statements
from weir.sql import CommitUnknown, RolledBack

weir.django.allow_unfenced_threads()

pytestmark = pytest.mark.parametrize("store", ["pymysql"], indirect=True)  # Django turns autocommit on
ERRORS = (weir.WeirError, pymysql.Error, sqlalchemy.exc.DBAPIError, django.db.Error)


@pytest.fixture(params=["cursor", "connection", "session", "django"])
def block(request, store):
    """Opens a transaction on a pool of one connection, and yields a function that runs a statement."""
    engine = engine_for(store.driver, store.connect, pool_size=1, max_overflow=0)
    layer = request.param
    db = store.db if layer == "cursor" else weir.sqlalchemy.Database(engine)
    if layer == "django":
        db = weir.django.Database(request.getfixturevalue("alias"))

    @contextmanager
    def open_block(shard, read_only=False):
        with (db.session if layer == "session" else db.transaction)(shard, read_only) as handle:
            if layer in ("cursor", "django"):
                yield lambda sql: (handle.execute(sql), handle.fetchall())[1]
            else:
                yield lambda sql: list(result) if (result := handle.execute(sqlalchemy.text(sql))).returns_rows else []
            if layer == "session":
                handle.commit()

    yield open_block
    engine.dispose()


def procedure(store, body):
    store.plain(f"CREATE PROCEDURE p{store.group}() BEGIN {body}; END")
    return f"CALL p{store.group}()"


def require_no_locks(store):
    """DDL needs the metadata locks, and the successor's write the owner row."""
    with closing(store.connect()) as other:
        other.query("SET lock_wait_timeout = 2")
        other.query(f"ALTER TABLE {store.table} COMMENT 'altered'")
    lock = statements.MYSQL_LOCK.replace("${row}", f"'{store.group}/0'").replace("${epoch}", "1")
    assert store.plain(f"SELECT IS_FREE_LOCK({lock})") == [1]


@pytest.mark.parametrize("statement", ["COMMIT", "ROLLBACK", "TRUNCATE {}", "ANALYZE TABLE {}", "LOCK TABLES {} WRITE"])
def test_a_statement_that_would_commit_fails_the_block(store, block, statement):
    shard = store.shard(1)
    with pytest.raises(RolledBack, match="outside the block"), block(shard) as run:
        run(store.insert(1))
        with pytest.raises(RolledBack, match="SHARD_STATEMENT_REFUSED.*DELETE in place of TRUNCATE"):
            run(statement.format(store.table))
    require_no_locks(store)
    with block(shard) as run:
        run(store.insert(2))
    assert store.values() == [2]


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("start", ["DO 0", "SELECT 1"], ids=["at once", "after a result"])
def test_a_procedure_cannot_commit(store, block, read_only, start):
    call = procedure(store, f"{start}; COMMIT; {store.insert(1)}; COMMIT")
    with pytest.raises(RolledBack, match="inside a procedure"), block(store.shard(1), read_only) as run:
        run(call)
    assert store.values() == []


@pytest.mark.parametrize("read_only", [False, True])
def test_an_idle_connection_has_no_lock_and_its_own_settings(store, block, read_only):
    shard = store.shard(1)
    with block(shard, read_only=True) as run:
        before = run("SELECT CONNECTION_ID(), @@wait_timeout, @@autocommit")
    with block(shard, read_only) as run:
        run(f"SELECT * FROM {store.table}")
    require_no_locks(store)
    with block(shard, read_only=True) as run:
        assert run("SELECT CONNECTION_ID(), @@wait_timeout, @@autocommit") == before


@contextmanager
def deadlock(store, run):
    """The block holds row 1, and becomes the victim once it asks for row 2, because its rival has written more."""
    run(f"DELETE FROM {store.table} WHERE v = 1")
    with closing(store.connect()) as rival, ThreadPoolExecutor(1) as threads:
        rival.begin()
        rival.cursor().executemany(store.insert("%s"), [(v,) for v in (2, *range(100, 150))])
        waiting = threads.submit(rival.query, f"SELECT v FROM {store.table} WHERE v = 1 FOR UPDATE")
        yield
        waiting.result()


@pytest.mark.parametrize("form", ["SELECT {}()", "DO {}()"])
@pytest.mark.parametrize("continues", [False, True])
def test_nothing_commits_after_an_ignored_or_hidden_deadlock(store, block, form, continues):
    function = f"f{store.group}"
    store.plain(f"CREATE FUNCTION {function}() RETURNS int DETERMINISTIC BEGIN {store.insert(2)}; RETURN 1; END")
    store.plain(store.insert(1))
    with pytest.raises(RolledBack, match="database has rolled back"), block(store.shard(1)) as run:
        with deadlock(store, run), suppress(*ERRORS):
            run(form.format(function))
        if continues:
            run(store.insert(3))
    assert store.values() == [1]
    require_no_locks(store)


def test_a_deadlock_inside_a_savepoint_of_django(store, alias):
    store.plain(store.insert(1))
    with pytest.raises(RolledBack, match="1213"), weir.django.Database(alias).transaction(store.shard(1)) as cursor:
        with deadlock(store, cursor.execute), django.db.transaction.atomic(alias):
            cursor.execute(store.insert(2))


def test_django_cannot_end_the_transaction(store, alias):
    with pytest.raises(KeyError), weir.django.Database(alias).transaction(store.shard(1)) as cursor:
        cursor.execute(store.insert(1))
        for end in (partial(django.db.transaction.set_autocommit, True), django.db.transaction.commit):
            pytest.raises(django.db.transaction.TransactionManagementError, end, alias)
        raise KeyError
    assert store.values() == []


def test_a_session_continues_after_a_deadlock_and_its_rollback(store):
    store.plain(store.insert(1))
    engine = engine_for("pymysql", store.connect)
    with weir.sqlalchemy.Database(engine).session(store.shard(1)) as session:
        def run(sql):
            session.execute(sqlalchemy.text(sql))

        with deadlock(store, run), pytest.raises(sqlalchemy.exc.OperationalError, match="1213"):
            run(store.insert(2))
        session.rollback()
        run(store.insert(3))
        session.commit()
    engine.dispose()
    assert store.values() == [1, 3]


@pytest.mark.parametrize("read_only", [False, True])
def test_a_transaction_that_a_listener_has_begun_is_committed_first(store, read_only):
    engine = engine_for("pymysql", store.connect)
    db, shard = weir.sqlalchemy.Database(engine), store.shard(1)
    db.run(shard, lambda _: None)
    sqlalchemy.event.listen(engine, "checkout", lambda driver, *_: (driver.begin(), driver.query(store.insert(1))))
    assert db.run(shard, lambda c: c.execute(sqlalchemy.text("SELECT 7")).scalar(), read_only=read_only) == 7
    engine.dispose()
    assert store.values() == [1]


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("level, seen", [("READ COMMITTED", 1), ("REPEATABLE READ", 0)])
def test_a_transaction_has_the_isolation_level_of_its_session(store, read_only, level, seen):
    def at_level():
        connection = store.connect()
        connection.query(f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")
        return connection

    store.db = weir.sql.Database(at_level)
    with store.db.transaction(store.shard(1), read_only) as cursor:
        cursor.execute(f"SELECT v FROM {store.table}")
        store.plain(store.insert(1))
        assert cursor.execute(f"SELECT v FROM {store.table}") == seen


@pytest.mark.parametrize("first, second", [(False, False), (False, True), (True, False), (True, True)])
@pytest.mark.parametrize("autocommit", [False, True])
def test_transactions_run_in_turn_unless_both_are_parallel(store, first, second, autocommit):
    def count_rows(cursor):
        entered.set()
        return cursor.execute(f"SELECT v FROM {store.table}")

    shard, entered = store.shard(1), threading.Event()
    opener = partial(connect, "pymysql", store.address, autocommit)
    one, other = (weir.sql.Database(opener, parallel=parallel) for parallel in (first, second))
    other.run(shard, lambda _: None)
    with closing(one), closing(other), ThreadPoolExecutor(1) as threads:
        with one.transaction(shard) as cursor:
            rows = threads.submit(other.run, shard, count_rows)
            assert entered.wait(30 if first and second else 0.3) == (first and second)
            if first and second:
                rows.result()
            cursor.execute(store.insert(1))
        assert rows.result() == (0 if first and second else 1)


def test_a_temporary_table_works_or_names_the_setting(store):
    create = partial(store.db.run, store.shard(1), lambda cursor: cursor.execute("CREATE TEMPORARY TABLE s (v INT)"))
    if store.plain("SHOW VARIABLES WHERE Variable_name = 'xa_detach_on_prepare' AND Value = 'ON'"):
        pytest.raises(RolledBack, create).match("SHARD_STATEMENT_REFUSED.*xa_detach_on_prepare")
    else:
        assert create() == 0


def test_the_server_ends_an_idle_transaction(store):
    store.db = weir.sql.Database(store.connect, idle_timeout=2)
    with pytest.raises(weir.WeirError, match="SHARD_TX_IDLE"):
        store.db.run(store.shard(1), lambda cursor: (cursor.execute(store.insert(1)), time.sleep(3)))
    assert store.values() == []


def losing_response(store, start):
    """Returns a connection that fails after the server has run the first statement that begins so."""
    class Failing(pymysql.Connection):
        def query(self, sql, unbuffered=False):
            result = super().query(sql, unbuffered)
            if sql.startswith(start) and not store.lost:
                store.lost = self
                raise pymysql.OperationalError(2013, "Lost connection")
            return result

    connection = store.connect()
    connection.__class__ = Failing
    return connection


@pytest.mark.parametrize("start, outcome", [
    ("XA START", [1]), ("SET @weir_timeout", [1]), ("XA END", [2]), ("XA COMMIT", None), ("SET @weir_locked", [1]),
])
def test_only_a_lost_commit_has_an_unknown_outcome(store, start, outcome):
    store.lost, values = None, iter((1, 2))
    store.db = weir.sql.Database(partial(losing_response, store, start))
    write = partial(store.db.run, store.shard(1), lambda cursor: cursor.execute(store.insert(next(values))))
    if outcome:
        write()
    else:
        pytest.raises(CommitUnknown, write)
    assert store.values() == (outcome or [1])
    assert not store.lost.open


def test_a_session_gives_up_a_connection_that_may_still_have_the_settings_of_the_fence(store):
    store.lost = None
    engine = engine_for("pymysql", partial(losing_response, store, "SET @weir_locked"))
    with pytest.raises(pymysql.InterfaceError), weir.sqlalchemy.Database(engine).session(store.shard(1)) as session:
        for value in (1, 2):
            session.execute(sqlalchemy.text(store.insert(value)))
            session.commit()
    engine.dispose()
    assert (store.values(), store.lost.open) == ([1], False)
