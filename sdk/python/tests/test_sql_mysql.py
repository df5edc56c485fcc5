"""The transactions on MySQL and MariaDB, with the statement filter and with XA, through each layer of the package."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext, suppress
from functools import partial
from urllib.parse import urlsplit

import django.db
import pymysql
import pytest
import sqlalchemy
from link import Link
from pymysql.constants import CLIENT
from sql_fixtures import connect, engine_for

import weir
import weir.django
import weir.sql
import weir.sqlalchemy
from weir._sql import mysql_session, statements
from weir.sql import CommitUnknown, RolledBack

weir.django.allow_unfenced_threads()

pytestmark = pytest.mark.parametrize("store", ["pymysql"], indirect=True)  # Django turns autocommit on
ERRORS = (weir.WeirError, pymysql.Error, sqlalchemy.exc.DBAPIError, django.db.Error)


@pytest.fixture(params=[False, True], ids=["filter", "xa"])
def xa(request):
    return request.param


@pytest.fixture
def db(store, xa):
    with closing(weir.sql.Database(store.connect, xa=xa)) as db:
        yield db


@pytest.fixture(params=["cursor", "connection", "session", "django"])
def block(request, store, db, xa):
    """Opens a transaction on a pool of one connection, and yields a function that runs a statement."""
    engine = engine_for(store.driver, store.connect, pool_size=1, max_overflow=0)
    layer = request.param
    db = db if layer == "cursor" else weir.sqlalchemy.Database(engine, xa=xa)
    if layer == "django":
        db = weir.django.Database(request.getfixturevalue("alias"), xa=xa)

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
    with pytest.raises(RolledBack, match="SHARD_STATEMENT_REFUSED"), block(store.shard(1), read_only) as run:
        run(call)
    assert store.values() == []


def test_a_procedure_needs_xa(store, block, xa):
    call = procedure(store, store.insert(1))
    with nullcontext() if xa else pytest.raises(RolledBack, match="'CALL'.*xa=True"), block(store.shard(1)) as run:
        run(call)
    assert store.values() == ([1] if xa else [])


def test_an_atomic_block_of_django_has_the_option(store, alias, xa):
    procedure(store, store.insert(1))
    with suppress(RolledBack), weir.django.atomic(store.shard(1), alias, xa=xa):
        django.db.connections[alias].cursor().callproc(f"p{store.group}")
    assert store.values() == ([1] if xa else [])


def connect_with(store, **options):
    url = urlsplit(store.address)
    options = {"host": url.hostname, "port": url.port, "user": url.username, "database": url.path[1:], **options}
    return pymysql.connect(ssl_disabled=True, **options)


@pytest.mark.parametrize("escape", [
    lambda cursor: cursor.execute("SELECT 1; COMMIT"),
    lambda cursor: cursor.execute(b"SET autocommit = 1"),
    lambda cursor: cursor.execute("SET unique_checks = 0"),
    lambda cursor: cursor.connection.query(bytearray(b"COMMIT")),
    lambda cursor: cursor.executemany("SELECT %s; COMMIT", [(1,)]),
    lambda cursor: cursor.callproc("missing", (1,)),
])
def test_every_way_to_send_passes_the_filter(store, escape):
    store.db = weir.sql.Database(partial(connect_with, store, client_flag=CLIENT.MULTI_STATEMENTS))
    with pytest.raises(RolledBack, match="SHARD_STATEMENT_REFUSED"), store.db.transaction(store.shard(1)) as cursor:
        cursor.execute(f"{store.insert(1)}; {store.insert(2)}")
        with suppress(*ERRORS):
            escape(cursor)
    assert store.values() == []


def test_an_ignored_error_undoes_only_its_statement_although_the_session_has_no_checks(store, xa):
    """MariaDB would load the empty table in bulk, and undo the first row too."""
    opened = connect_with(store, init_command="SET unique_checks = 0, foreign_key_checks = 0")
    store.db = weir.sql.Database(lambda: opened, xa=xa)
    with store.db.transaction(store.shard(1)) as cursor:
        cursor.execute(store.insert(1))
        pytest.raises(pymysql.IntegrityError, cursor.execute, store.insert("2), (1"))
        assert cursor.connection.show_warnings()[0][1] == 1062
    assert store.values() == [1]
    with store.db.transaction(store.shard(1), read_only=True) as cursor:
        cursor.execute("SELECT @@unique_checks")
        assert cursor.fetchall() == ((0,),)


@pytest.mark.parametrize("autocommit, read_only, added", [(False, False, 2), (True, False, 3), (False, True, 1)])
def test_the_round_trips_of_a_session_that_is_not_busy(store, monkeypatch, autocommit, read_only, added):
    monkeypatch.setattr(mysql_session, "LINGER", 0)
    link = Link(urlsplit(store.address).netloc.partition("@")[2])
    port = int(link.address.rpartition(":")[2])
    store.db = weir.sql.Database(partial(connect_with, store, port=port, autocommit=autocommit))
    shard = store.shard(1)
    store.write(shard, 1)
    link.requests = 0
    store.db.run(shard, lambda cursor: cursor.execute("SELECT 1"), read_only=read_only)
    assert link.requests == 2 + added


def test_a_failed_hold_releases_the_row_by_itself(store):
    """A stale owner could be paused right after it, and InnoDB locks the row even though it has another token."""
    class Pausing(pymysql.Connection):
        def query(self, sql, unbuffered=False):
            result = super().query(sql, unbuffered)
            if "GET_LOCK" in sql:
                seen.append(store.plain(f"SELECT epoch FROM weir_shard_fence WHERE table_name = '{store.group}/0' "
                                        "FOR UPDATE SKIP LOCKED"))
            return result

    connection, seen, stale = store.connect(), [], store.shard(1)
    connection.__class__ = Pausing
    with closing(weir.sql.Database(lambda: connection)) as old:
        old.run(stale, lambda _: None)
        store.write(store.shard(2), 2)
        pytest.raises(weir.NotOwner, old.run, stale, lambda cursor: cursor.execute(store.insert(1)))
    assert (seen, store.values()) == ([[], [2]], [2])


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


@pytest.mark.parametrize("xa, form", [(False, "SELECT {}()"), (True, "SELECT {}()"), (True, "DO {}()")])
@pytest.mark.parametrize("continues", [False, True])
def test_nothing_commits_after_an_ignored_or_hidden_deadlock(store, block, xa, form, continues):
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


@pytest.mark.parametrize("is_read", [False, True])
def test_nothing_commits_after_a_deadlock_that_follows_the_first_rows(store, db, is_read):
    store.plain(store.insert("0), (1"))
    with pytest.raises((RolledBack, pymysql.OperationalError), match="1213"), db.transaction(store.shard(1)) as cursor:
        rows = cursor.connection.cursor(pymysql.cursors.SSCursor)
        with deadlock(store, cursor.execute):
            rows.execute(f"SELECT v FROM {store.table} ORDER BY v FOR UPDATE")
        if is_read:
            pytest.raises(pymysql.OperationalError, rows.fetchall)
            cursor.execute(store.insert(3))
    assert store.values() == [0, 1]


def test_a_deadlock_inside_a_savepoint_of_django(store, alias, xa):
    store.plain(store.insert(1))
    db = weir.django.Database(alias, xa=xa)
    with pytest.raises(RolledBack, match="1213"), db.transaction(store.shard(1)) as cursor:
        with deadlock(store, cursor.execute), django.db.transaction.atomic(alias):
            cursor.execute(store.insert(2))


def test_django_cannot_end_the_transaction(store, alias):
    with pytest.raises(KeyError), weir.django.Database(alias).transaction(store.shard(1)) as cursor:
        cursor.execute(store.insert(1))
        for end in (partial(django.db.transaction.set_autocommit, True), django.db.transaction.commit):
            pytest.raises(django.db.transaction.TransactionManagementError, end, alias)
        raise KeyError
    assert store.values() == []


def test_a_session_continues_after_a_deadlock_and_its_rollback(store, xa):
    store.plain(store.insert(1))
    engine = engine_for("pymysql", store.connect)
    with weir.sqlalchemy.Database(engine, xa=xa).session(store.shard(1)) as session:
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
def test_a_transaction_that_a_listener_has_begun_is_committed_first(store, xa, read_only):
    engine = engine_for("pymysql", store.connect)
    db, shard = weir.sqlalchemy.Database(engine, xa=xa), store.shard(1)
    db.run(shard, lambda _: None)
    sqlalchemy.event.listen(engine, "checkout", lambda driver, *_: (driver.begin(), driver.query(store.insert(1))))
    assert db.run(shard, lambda c: c.execute(sqlalchemy.text("SELECT 7")).scalar(), read_only=read_only) == 7
    engine.dispose()
    assert store.values() == [1]


def test_the_snapshot_of_a_listener_does_not_hide_later_commits(store, xa):
    engine = engine_for("pymysql", store.connect)
    db, shard, read = weir.sqlalchemy.Database(engine, xa=xa), store.shard(1), f"SELECT count(*) FROM {store.table}"
    db.run(shard, lambda _: None)
    sqlalchemy.event.listen(engine, "checkout", lambda driver, *_: (driver.query(read), store.plain(store.insert(1))))
    assert db.run(shard, lambda c: c.execute(sqlalchemy.text(read)).scalar()) == 1
    engine.dispose()


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("level, seen", [("READ COMMITTED", 1), ("REPEATABLE READ", 0)])
def test_a_transaction_has_the_isolation_level_of_its_session(store, xa, read_only, level, seen):
    def at_level():
        connection = store.connect()
        connection.query(f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")
        return connection

    store.db = weir.sql.Database(at_level, xa=xa)
    with store.db.transaction(store.shard(1), read_only) as cursor:
        cursor.execute(f"SELECT v FROM {store.table}")
        store.plain(store.insert(1))
        assert cursor.execute(f"SELECT v FROM {store.table}") == seen


@pytest.mark.parametrize("first, second", [(False, False), (False, True), (True, False), (True, True)])
@pytest.mark.parametrize("autocommit", [False, True])
def test_transactions_run_in_turn_unless_both_are_parallel(store, xa, first, second, autocommit):
    def count_rows(cursor):
        entered.set()
        return cursor.execute(f"SELECT v FROM {store.table}")

    shard, entered = store.shard(1), threading.Event()
    opener = partial(connect, "pymysql", store.address, autocommit)
    one, other = (weir.sql.Database(opener, parallel=parallel, xa=xa) for parallel in (first, second))
    other.run(shard, lambda _: None)
    with closing(one), closing(other), ThreadPoolExecutor(1) as threads:
        with one.transaction(shard) as cursor:
            rows = threads.submit(other.run, shard, count_rows)
            assert entered.wait(30 if first and second else 0.3) == (first and second)
            if first and second:
                rows.result()
            cursor.execute(store.insert(1))
        assert rows.result() == (0 if first and second else 1)


def test_a_temporary_table_works_or_names_the_setting(store, db, xa):
    create = partial(db.run, store.shard(1), lambda cursor: cursor.execute("CREATE TEMPORARY TABLE s (v INT)"))
    if xa and store.plain("SHOW VARIABLES WHERE Variable_name = 'xa_detach_on_prepare' AND Value = 'ON'"):
        pytest.raises(RolledBack, create).match("SHARD_STATEMENT_REFUSED.*xa_detach_on_prepare")
    else:
        assert create() == 0


def test_the_server_ends_an_idle_transaction(store, xa):
    store.db = weir.sql.Database(store.connect, idle_timeout=2, xa=xa)
    with pytest.raises(weir.WeirError, match="SHARD_TX_IDLE"):
        store.db.run(store.shard(1), lambda cursor: (cursor.execute(store.insert(1)), time.sleep(3)))
    assert store.values() == []


def losing_response(store, text):
    """Returns a connection that fails after the server has run the first statement that contains the text."""
    class Failing(pymysql.Connection):
        def _execute_command(self, command, sql):
            super()._execute_command(command, sql)
            self.sent = str(sql)

        def _read_packet(self, *packet_type):
            packet = super()._read_packet(*packet_type)
            if text in self.sent and not store.lost:
                store.lost = self
                raise pymysql.OperationalError(2013, "Lost connection")
            return packet

    connection = store.connect()
    connection.__class__ = Failing
    return connection


@pytest.mark.parametrize("xa, text, outcome", [
    (False, "GET_LOCK", [1]), (False, "COMMIT AND", None), (False, "RELEASE_LOCK", [1]), (True, "XA START", [1]),
    (True, "GET_LOCK", [1]), (True, "XA END", [2]), (True, "XA COMMIT", None), (True, "RELEASE_LOCK", [1]),
])
def test_only_a_lost_commit_has_an_unknown_outcome(store, xa, text, outcome):
    store.lost, values = None, iter((1, 2))
    store.db = weir.sql.Database(partial(losing_response, store, text), xa=xa)
    write = partial(store.db.run, store.shard(1), lambda cursor: cursor.execute(store.insert(next(values))))
    if outcome:
        write()
    else:
        pytest.raises(CommitUnknown, write)
    assert store.values() == (outcome or [1])
    assert not store.lost.open


def test_a_session_gives_up_a_connection_that_may_still_have_the_settings_of_the_fence(store):
    store.lost = None
    engine = engine_for("pymysql", partial(losing_response, store, "RELEASE_LOCK"))
    with pytest.raises(pymysql.InterfaceError), weir.sqlalchemy.Database(engine).session(store.shard(1)) as session:
        for value in (1, 2):
            session.execute(sqlalchemy.text(store.insert(value)))
            session.commit()
    engine.dispose()
    assert (store.values(), store.lost.open) == ([1], False)
