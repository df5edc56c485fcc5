"""What SQLAlchemy's commits, rollbacks and events mean inside a block."""

import logging
import random
import time
from contextlib import closing, contextmanager, nullcontext, suppress

import pytest
import sqlalchemy
from sql_fixtures import engine_for, health_of
from sqlalchemy import event, text
from sqlalchemy.exc import IntegrityError, SQLAlchemyError
from sqlalchemy.orm import Session, declarative_base

import weir
import weir.sql
import weir.sqlalchemy
from weir._shard import ownership_of
from weir.testing import eventually

LEGACY = sqlalchemy.__version__.startswith("1.")
DRIVERS = ["psycopg2", "pymysql", "sqlite3"] + ([] if LEGACY else ["psycopg"])
pytestmark = pytest.mark.parametrize("store", DRIVERS, indirect=True)


@pytest.fixture(params=[{}, {"isolation_level": "AUTOCOMMIT", "future": True}], ids=["default", "autocommit"])
def engine(request, store):
    engine = engine_for(store.driver, store.connect, **request.param)
    yield engine
    assert engine.pool.checkedout() == 0
    engine.dispose()


@pytest.fixture
def db(engine):
    return weir.sqlalchemy.Database(engine)


@pytest.fixture
def implicit(engine):
    return weir.sqlalchemy.Database(engine, explicit_commits=False)


def abandoned():
    return pytest.raises(weir.sql.RolledBack, match=r"add session.commit\(\).*session.rollback\(\)")


@pytest.fixture
def row(store):
    class Row(declarative_base()):
        __tablename__ = store.table
        v = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)

    return Row


def skip_duplicate(session, duplicate):
    with pytest.raises(IntegrityError):
        session.add(duplicate)
        session.flush()
    session.rollback()


def test_only_the_block_commits(store, engine, implicit, row):
    with pytest.raises(KeyError), implicit.session(store.shard(1), binds={row: engine}) as session:
        session.add(row(v=1))
        session.commit()
        raise KeyError
    assert store.values() == []


def test_a_rollback_undoes_the_work_since_the_last_commit(store, implicit, row):
    store.write(store.shard(1), 1)
    with implicit.session(store.shard(1)) as session:
        for kept in (2, 3, 4):
            session.execute(text(store.insert(-kept)))
            skip_duplicate(session, row(v=1))
            session.add(row(v=kept))
            session.commit()
        with session.begin_nested():
            session.add(row(v=5))
        with pytest.raises(IntegrityError), session.begin_nested():
            session.add(row(v=1))
        session.add(row(v=6))
    assert store.values() == [1, 2, 3, 4, 5, 6]


def test_a_session_of_the_application_undoes_only_its_own_work(store, db, row):
    with db.transaction(store.shard(1)) as connection, Session(bind=connection) as session:
        connection.execute(text(store.insert(1)))
        skip_duplicate(session, row(v=1))
        session.add(row(v=2))
        session.commit()
    assert store.values() == [1, 2]


def test_a_connection_continues_after_a_rollback(store, db):
    with db.transaction(store.shard(1)) as connection:
        connection.execute(text(store.insert(1)))
        connection.get_transaction().rollback()
        connection.execute(text(store.insert(2)))
        assert store.values() == []
    assert store.values() == [2]


@pytest.mark.skipif(not LEGACY, reason="only SQLAlchemy 1.4 lets begin() nest")
def test_the_rollback_of_an_inner_begin_is_no_success(store):
    db = weir.sqlalchemy.Database(engine_for(store.driver, store.connect))
    with pytest.raises(weir.sql.RolledBack), db.transaction(store.shard(1)) as connection:
        connection.execute(text(store.insert(1)))
        with pytest.raises(KeyError), connection.begin():
            raise KeyError


def test_a_plain_session_needs_no_savepoint(store, implicit, row):
    with implicit.session(store.shard(1)) as session:
        session.add(row(v=1))
        block = weir.sqlalchemy.Binding.of(session.connection()).block
    assert (store.values(), block._checkpoints) == ([1], 0)


def test_listeners_hear_only_of_a_real_commit(store, implicit, row):
    shard, heard, first = store.shard(1), [], row(v=1)

    def listener(session):
        heard.append((first.v, store.values()))

    with implicit.session(shard) as session:
        event.listen(session, "after_commit", listener)
        session.add(first)
    with pytest.raises(weir.NotOwner), implicit.session(shard) as session:
        event.listen(session, "after_commit", listener)
        session.add(row(v=2))
        session.commit()
        ownership_of(shard).period.deadline = 0
    assert heard == [(1, [1])]


def test_the_error_of_a_listener_repeats_no_transaction(store, db, row):
    def listener(session):
        raise weir.WeirError("SHARD_DATABASE_WAIT", "this reason is usually retried")

    def step(connection):
        with Session(bind=connection) as session, session.begin():
            event.listen(session, "after_commit", listener)
            session.add(row(v=1))

    with pytest.raises(weir.WeirError, match="SHARD_DATABASE_WAIT"):
        db.run(store.shard(1), step)
    assert store.values() == [1]


def test_only_the_engine_works_after_the_block(store, engine, db):
    with db.session(store.shard(1)) as session:
        connection = session.connection()
        cursor = connection.connection.cursor()
    for late in (session, connection):
        with pytest.raises((weir.WeirError, SQLAlchemyError)):
            late.execute(text(store.insert(1)))
    with pytest.raises(weir.WeirError, match="SHARD_TX_ENDED"):
        cursor.execute(store.insert(2))
    with engine.begin() as plain:
        plain.execute(text(store.insert(3)))
    assert store.values() == [3]


def test_a_lazy_result_raises_instead_of_running_unfenced(store, db, row):
    shard = store.shard(1)
    with db.session(shard) as session:
        of_block = session.query(row)
    of_function = db.run(shard, lambda connection: Session(bind=connection).query(row))
    writes = db.run(shard, lambda connection: (connection.execute(text(store.insert(v))) for v in [1]))
    for late in (of_block.all, of_function.all, of_function.delete, lambda: list(writes)):
        with pytest.raises(Exception, match="SHARD_TX_ENDED"):
            late()
    assert store.values() == []


def test_a_closed_connection_takes_no_transaction_into_the_pool(store, engine, db):
    with pytest.raises(weir.sql.RolledBack), db.transaction(store.shard(1)) as connection:
        connection.execute(text(store.insert(1)))
        connection.close()
        with engine.begin() as plain:
            plain.execute(text(store.insert(2)))
    assert store.values() == [2]


def test_flushed_work_also_commits_after_a_rollback(store, implicit, row):
    store.write(store.shard(1), 1)
    with implicit.transaction(store.shard(1)) as connection:
        for value in (2, 4):
            with Session(bind=connection) as session:
                skip_duplicate(session, row(v=1))
                session.add(row(v=value))
                session.flush()
            with Session(bind=connection) as session:
                session.add(row(v=value + 1))
                session.flush()
    assert store.values() == [1, 2, 3, 4, 5]


def test_a_rollback_keeps_the_messages_of_an_earlier_commit(store, implicit, row):
    store.write(store.shard(1), 1)
    sent = []
    with implicit.session(store.shard(1)) as session:
        event.listen(session, "after_commit", lambda s: sent.extend(s.info.pop("queue", [])))
        event.listen(session, "after_rollback", lambda s: s.info.pop("queue", None))
        for value in (2, 1, 3):
            session.info.setdefault("queue", []).append(value)
            session.add(row(v=value))
            try:
                session.commit()
            except IntegrityError:
                session.rollback()
    assert sent == [2, 3]


@pytest.mark.parametrize("explicit, finish", [(False, Session.flush), (False, Session.commit), (True, Session.commit)])
def test_an_error_that_leaves_a_session_discards_only_its_work(store, engine, row, explicit, finish):
    with weir.sqlalchemy.Database(engine, explicit_commits=explicit).transaction(store.shard(1)) as connection:
        for value in range(1, 5):
            with suppress(ZeroDivisionError), Session(bind=connection) as session:
                session.add(row(v=value))
                session.flush()
                assert 1 / (value % 2)
                finish(session)
            connection.execute(text(store.insert(10 + value)))
            with suppress(KeyError), Session(bind=connection) as session:
                session.add(row(v=20 + value))
                raise KeyError("before any statement")
    assert store.values() == [1, 3, 11, 12, 13, 14]


# In SQLAlchemy 1.4, closing a session rolls back the savepoint that it has joined, also without Weir.
@pytest.mark.parametrize("in_savepoint", [False] if LEGACY else [False, True])
def test_a_failed_lookup_in_a_second_session_costs_the_first_nothing(store, implicit, row, in_savepoint):
    with implicit.session(store.shard(1)) as outer, outer.begin_nested() if in_savepoint else nullcontext():
        outer.add(row(v=1))
        outer.flush()
        with pytest.raises(sqlalchemy.exc.NoResultFound), Session(bind=outer.connection()) as inner:
            inner.query(row).filter_by(v=9).one()
        outer.add(row(v=2))
    assert store.values() == [1, 2]


def book(session, row, value):
    session.add(row(v=value))
    session.flush()
    assert 1 / (value % 2)


@pytest.mark.parametrize("scope, outcome, stored", [(lambda s: s, nullcontext, [3]), (closing, abandoned, [])])
def test_only_an_error_that_leaves_its_with_statement_rolls_a_session_back(store, db, row, scope, outcome, stored):
    with outcome(), db.transaction(store.shard(1)) as connection:
        for value in (2, 3):
            with suppress(ZeroDivisionError), scope(Session(bind=connection)) as session:
                book(session, row, value)
                session.commit()
    assert store.values() == stored


def test_code_that_only_flushes_keeps_its_work_despite_errors(store, implicit, row):
    def create(session, value, commit=False):
        book(session, row, value)
        if commit:
            session.commit()

    with implicit.transaction(store.shard(1)) as connection, closing(Session(bind=connection)) as session:
        for value in range(2, 7):
            try:
                with session.begin_nested():
                    create(session, value)
            except ZeroDivisionError:
                logging.exception("failed")
    assert store.values() == [3, 5]


def test_a_session_without_remaining_writes_needs_no_commit(store, db, row):
    with db.transaction(store.shard(1)) as connection, Session(bind=connection) as session:
        with suppress(ZeroDivisionError), session.begin_nested():
            book(session, row, 2)
        if session.query(row).all():
            session.commit()
        connection.execute(text(store.insert(1)))
    assert store.values() == [1]


def test_a_rollback_that_cannot_reach_its_writes_fails_the_block(store, db):
    with pytest.raises(weir.sql.RolledBack, match="one session at a time"), own_session(db, store.shard(1)) as session:
        session.execute(text(store.insert(1)))
        Session(bind=session.connection()).execute(text("SELECT 1"))
        session.rollback()
    assert store.values() == []


def test_a_commit_of_the_connection_covers_its_session(store, engine, implicit, row):
    with implicit.transaction(store.shard(1)) as connection, suppress(KeyError), Session(bind=connection) as session:
        book(session, row, 1)
        connection.get_transaction().commit()
        Session(bind=connection).query(row).all()
        raise KeyError
    weir.sqlalchemy.Database(engine)
    assert store.values() == [1]
    assert len(engine.dispatch.commit) == 1


@pytest.mark.parametrize("commit", [lambda c: c.get_transaction().commit(), lambda c: c.connection.commit()])
def test_a_commit_of_the_connection_that_would_not_be_real_does_not_return(store, db, commit):
    def refusal():
        return pytest.raises(weir.sql.RolledBack, match="remove that call")

    with refusal(), db.transaction(store.shard(1)) as connection:
        with Session(bind=connection) as session, session.begin():
            session.execute(text(store.insert(1)))
        with refusal():
            commit(connection)
    assert store.values() == []


def test_a_session_may_commit_some_work_and_leave_the_rest_to_the_block(store, implicit, row):
    shard = store.shard(1)
    with implicit.transaction(shard) as connection, Session(bind=connection) as session:
        book(session, row, 1)
        session.commit()
        book(session, row, 3)
    assert (store.values(), health_of(shard)) == ([1, 3], "ok")


def deliver(session, row, value):
    """Abandons an even value without any error."""
    session.add(row(v=value))
    if value != 4:
        session.flush()
    if value % 2:
        session.commit()


@contextmanager
def own_session(db, shard):
    with db.transaction(shard) as connection, closing(Session(bind=connection)) as session:
        yield session


@contextmanager
def unclosed_session(db, shard):
    with db.transaction(shard) as connection:
        yield Session(bind=connection)


SCOPES = [weir.sqlalchemy.Database.session, own_session, unclosed_session]


WRITES = {
    "pending": lambda session, row: session.add(row(v=2)),
    "changed": lambda session, row: setattr(session.get(row, 1), "v", 2),
    "deleted": lambda session, row: session.delete(session.get(row, 1)),
    "flushed": lambda session, row: book(session, row, 3),
    "executed": lambda session, row: session.execute(sqlalchemy.delete(row)),
    "many": lambda session, row: session.execute(sqlalchemy.insert(row.__table__), [{"v": 2}, {"v": 3}]),
    "in a savepoint": lambda session, row: (session.begin_nested(), book(session, row, 3)),
}


@pytest.mark.parametrize("scope", SCOPES)
@pytest.mark.parametrize("ending", [Session.close, lambda session: None], ids=["closed", "left"])
def test_a_session_that_ends_with_writes_raises(store, db, row, scope, ending):
    shard = store.shard(1)
    store.write(shard, 1)
    for write in WRITES.values():
        with abandoned(), scope(db, shard) as session:
            write(session, row)
            ending(session)
        with scope(db, shard) as session:
            write(session, row)
            session.rollback()
            ending(session)
    assert store.values() == [1]


@pytest.mark.parametrize("scope", SCOPES)
def test_the_debit_of_a_failed_transfer_stays_only_by_choice(store, db, implicit, row, scope):
    def transfer(db, value):
        with scope(db, store.shard(1)) as session, suppress(ZeroDivisionError):
            book(session, row, value)
            session.commit()

    with abandoned():
        transfer(db, 2)
    transfer(implicit, 4)
    assert store.values() == [4]


@pytest.mark.parametrize("scope", SCOPES)
def test_a_session_that_has_nothing_to_lose_needs_no_commit(store, db, row, scope):
    with scope(db, store.shard(1)) as session:
        deliver(session, row, 1)
        found = session.query(row).filter(sqlalchemy.literal("Acme (UK)") != "").one()
        found.v = found.v
        session.query(sqlalchemy.func.count(row.v)).scalar()
        with suppress(ZeroDivisionError), session.begin_nested():
            book(session, row, 2)
        session.execute(text(f"UPDATE {store.table} SET v = 0 WHERE v = 9"))
    assert store.values() == [1]


@pytest.mark.parametrize("scope", SCOPES)
def test_a_later_statement_without_an_effect_hides_no_write(store, db, row, scope):
    with abandoned(), scope(db, store.shard(1)) as session:
        book(session, row, 1)
        with suppress(ZeroDivisionError), session.begin_nested():
            book(session, row, 2)
        session.execute(text(f"UPDATE {store.table} SET v = 0 WHERE v = 9"))


def test_begin_commits_a_session(store, db, row):
    with db.session(store.shard(1)) as session, session.begin():
        session.add(row(v=1))
    assert store.values() == [1]


def test_a_read_only_session_may_call_any_function(store, db):
    query = text("SELECT replace('a', 'a', 'b')")
    with db.session(store.shard(1), read_only=True) as session:
        assert session.scalar(query) == "b"
    with abandoned(), db.session(store.shard(1)) as session:
        session.scalar(query)


def test_an_error_leaves_a_session_with_writes_unchanged(store, db, row):
    with pytest.raises(KeyError), db.session(store.shard(1)) as session, closing(session):
        book(session, row, 1)
        raise KeyError


def test_a_new_connection_does_not_hide_abandoned_writes(store, db, row):
    with abandoned(), db.session(store.shard(1)) as session:
        book(session, row, 1)
        session.invalidate()
    with abandoned(), db.session(store.shard(1)) as session:
        session.connection().invalidate()
        session.rollback()
        session.add(row(v=1))


def test_a_write_to_another_database_needs_a_commit(store, db, row, tmp_path):
    other = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/other")
    row.metadata.create_all(other)
    with db.session(store.shard(1), binds={row: other}) as session:
        deliver(session, row, 1)
        session.query(row).one()
    with abandoned(), db.session(store.shard(1), binds={row: other}) as session:
        deliver(session, row, 2)
    other.dispose()


def test_sessions_store_what_they_would_on_an_engine(store, engine, row):
    def run(bind):
        choose = random.Random(1).choice
        for first in range(0, 400, 5):
            with closing(Session(bind=bind)) as session:
                for value in range(first, first + 5):
                    with suppress(KeyError), choose([nullcontext, session.begin_nested])():
                        session.add(row(v=value))
                        choose([int, session.flush, {}.popitem])()
                    choose([int, int, session.commit, session.rollback])()
                choose([session.commit, session.rollback])()

    if store.driver == "sqlite3":
        pytest.skip("outside a block, this driver begins no transaction for a savepoint")
    plain = engine_for(store.driver, store.connect)
    run(plain)
    plain.dispose()
    expected = store.values()
    with weir.sqlalchemy.Database(engine).transaction(store.shard(1)) as connection:
        connection.execute(text(f"DELETE FROM {store.table}"))
        run(connection)
    assert store.values() == expected and 50 < len(expected) < 350


@pytest.mark.parametrize("execute", [
    lambda session, sql: session.connection().execute(text(sql)),
    lambda session, sql: session.connection().connection.cursor().execute(sql),
], ids=["connection", "cursor"])
def test_a_write_past_the_session_needs_a_commit_too(store, db, row, execute):
    with abandoned(), db.session(store.shard(1)) as session:
        deliver(session, row, 1)
        execute(session, store.insert(2))
    assert store.values() == [1]


@pytest.mark.parametrize("choice", [None, "rollback"])
def test_an_unknown_choice_is_rejected(engine, choice):
    with pytest.raises(TypeError, match="True or False"):
        weir.sqlalchemy.Database(engine, explicit_commits=choice)


def test_each_explicit_commit_is_real_and_its_listeners_run_at_once(store, db, row):
    heard = []
    with pytest.raises(KeyError), db.session(store.shard(1)) as session:
        event.listen(session, "after_commit", lambda _: heard.append(store.values()))
        deliver(session, row, 1)
        skip_duplicate(session, row(v=1))
        session.connection().connection.cursor().execute(store.insert(3))
        session.commit()
        deliver(session, row, 2)
        raise KeyError
    assert (heard, store.values()) == ([[1], [1, 3]], [1, 3])


@pytest.mark.parametrize("ending", ["commit", "rollback"])
def test_a_successor_fences_the_next_transaction_of_a_session(store, db, row, ending):
    with pytest.raises(weir.NotOwner), db.session(store.shard(1)) as session:
        session.query(row).all()
        getattr(session, ending)()
        store.write(store.shard(2), 2)
        for value in (3, 5):
            with suppress(Exception):
                deliver(session, row, value)
            session.rollback()
    assert store.values() == [2]


def test_an_explicit_commit_needs_the_lease(store, db, row):
    shard = store.shard(1)
    with pytest.raises(weir.NotOwner), db.session(shard) as session:
        book(session, row, 1)
        ownership_of(shard).period.deadline = 0
        with pytest.raises(weir.NotOwner):
            session.commit()
    assert store.values() == []


def test_a_cursor_cannot_write_between_two_transactions(store, db):
    with pytest.raises(weir.WeirError, match="SHARD_TX_ENDED"), db.session(store.shard(1)) as session:
        cursor = session.connection().connection.cursor()
        session.commit()
        cursor.execute(store.insert(1))
    assert store.values() == []


def test_a_session_refuses_another_isolation_level(store, db):
    with pytest.raises(weir.WeirError, match="create_engine"), db.session(store.shard(1)) as session:
        session.connection(execution_options={"isolation_level": "SERIALIZABLE"})


def test_commits_excuse_a_long_session(store, db, row, monkeypatch):
    shard, seen = store.shard(1), []
    monkeypatch.setattr("weir._sql.fenced.BLOCK_STALL", 0)
    with db.session(shard) as session:
        seen.append(health_of(shard))
        monkeypatch.setattr("weir._sql.fenced.BLOCK_STALL", 30)
        deliver(session, row, 1)
        seen.append(health_of(shard))
    assert seen == ["stalled", "ok"]


@pytest.mark.parametrize("scope", SCOPES)
def test_a_function_that_may_write_needs_a_commit(store, db, scope):
    if not store.driver.startswith("psycopg"):
        pytest.skip("the function is written for PostgreSQL")
    with abandoned(), scope(db, store.shard(1)) as session:
        session.execute(text(f"CREATE FUNCTION pg_temp.reserve() RETURNS void LANGUAGE sql AS '{store.insert(1)}'"))
        session.commit()
        session.execute(text("SELECT pg_temp.reserve()"))
    assert store.values() == []


def test_each_deferred_listener_finds_the_attributes_of_its_commit(store, db, row):
    shard, sent = store.shard(1), []
    with db.transaction(shard) as connection, Session(bind=connection) as session:
        event.listen(session, "after_commit", lambda s: sent.extend(vars(s).pop("changes")))
        for value in (1, 3):
            session.changes = [value]
            deliver(session, row, value)
    assert (sent, health_of(shard)) == ([1, 3], "ok")


@pytest.mark.parametrize("explicit", [True, False])
@pytest.mark.parametrize("pattern", ["values", "object", "overwritten", "listener"])
def test_deferred_listeners_do_not_see_a_later_state_unnoticed(store, engine, row, pattern, explicit):
    db, shard, order = weir.sqlalchemy.Database(engine, explicit_commits=explicit), store.shard(1), row(v=0)
    is_refused = explicit and pattern != "values"
    outcome = pytest.raises(weir.sql.RolledBack, match="a new session for each commit") if is_refused else nullcontext()
    with outcome, own_session(db, shard) as session:
        for value in (1, 3):
            if value == 1 or pattern == "listener":
                event.listen(session, "after_commit", lambda _: None)
            if pattern == "overwritten":
                session.info.clear()
            session.info.setdefault("queue", []).append(order if pattern == "object" else value)
            deliver(session, row, value)
    assert store.values() == ([] if is_refused else [1, 3])
    assert health_of(shard) == ("ok" if explicit or pattern == "values" else "warning")


@pytest.mark.parametrize("kind", [list, tuple, set, dict.fromkeys])
@pytest.mark.parametrize("clears, outcome", [(True, ([1, 3, 5], "warning")), (False, ([1, 1, 1, 3, 5], "ok"))])
def test_deferred_listeners_send_a_copied_queue_as_immediate_ones_would(store, db, row, kind, clears, outcome):
    def send(session):
        sent.extend(session.queue)
        if clears:
            session.queue = kind([])

    shard, sent = store.shard(1), []
    with own_session(db, shard) as session:
        event.listen(session, "after_commit", send)
        session.queue = kind([])
        for value, messages in {1: [1], 3: [], 5: [3, 5]}.items():
            session.queue = kind([*session.queue, *messages])
            deliver(session, row, value)
    assert (sent, health_of(shard)) == outcome


@pytest.mark.parametrize("copies, commits", [(False, ["a", "ab", "ab"]), (True, ["a", "", ""])])
def test_a_new_queue_is_told_from_a_copy_with_the_same_messages(store, db, row, copies, commits):
    def send(session):
        sent.append("".join(session.queue))
        del session.queue

    sent = []
    with own_session(db, store.shard(1)) as session:
        event.listen(session, "after_commit", send)
        for value, messages in zip((1, 3, 5), commits):
            session.queue = list(getattr(session, "queue", [])) if copies else []
            session.queue.extend(messages)
            deliver(session, row, value)
    assert (sent, hasattr(session, "queue")) == (commits, False)


def test_the_options_of_a_connection_end_with_its_transaction(store, db, row):
    with db.session(store.shard(1)) as session:
        session.connection(execution_options={"schema_translate_map": {None: "tenant"}})
        session.commit()
        deliver(session, row, 1)
    assert store.values() == [1]


def test_a_commit_is_real_although_the_connection_was_used_first(store, db, row):
    with db.session(store.shard(1)) as session:
        session.add(row(v=1))
        assert sqlalchemy.inspect(session.bind).has_table(store.table)
        session.commit()
        assert store.values() == [1]


def test_a_second_session_can_use_the_connection_only_between_transactions(store, db, row):
    def audit(first, value=3):
        with Session(first.get_bind()) as second:
            deliver(second, row, value)

    with pytest.raises(weir.sql.RolledBack, match="that one first"), db.session(store.shard(1)) as session:
        event.listen(session, "after_commit", audit)
        deliver(session, row, 1)
        session.query(row).all()
        audit(session, 5)
    assert store.values() == [1, 3]


@pytest.mark.parametrize("has_successor", [False, True])
def test_a_new_connection_follows_a_rollback_and_is_fenced(store, engine, db, row, has_successor):
    with db.session(store.shard(1), binds={row: engine}) as session:
        book(session, row, 1)
        session.connection().invalidate()
        with pytest.raises((weir.WeirError, SQLAlchemyError)):
            session.query(row).all()
        session.rollback()
        if has_successor:
            store.write(store.shard(2), 2)
        with pytest.raises(weir.NotOwner) if has_successor else nullcontext():
            deliver(session, row, 3)
    assert store.values() == ([2] if has_successor else [3])


def test_only_the_time_inside_a_transaction_counts_as_idle(store, engine, row, caplog):
    if not store.driver.startswith("psycopg"):
        pytest.skip("the test asks PostgreSQL for its sessions")
    with weir.sqlalchemy.Database(engine, 2).session(store.shard(1)) as session:
        deliver(session, row, 1)
        time.sleep(2.1)
        pid = session.scalar(text("SELECT pg_backend_pid()"))
        eventually(lambda: not store.plain(f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid}"))
        with pytest.raises(SQLAlchemyError):
            session.commit()
        session.rollback()
        deliver(session, row, 3)
    assert store.values() == [1, 3]
    eventually(lambda: "raise idle_timeout" in caplog.text)


def test_health_names_a_repeated_idle_timeout(store, engine, row):
    if not store.driver.startswith("psycopg"):
        pytest.skip("the test asks PostgreSQL for its sessions")
    shard, seen = store.shard(1), []
    with weir.sqlalchemy.Database(engine, 1).session(shard) as session:
        for value in (1, 3):
            pid = session.scalar(text("SELECT pg_backend_pid()"))
            eventually(lambda: not store.plain(f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid}"))
            with pytest.raises(SQLAlchemyError) as raised:
                deliver(session, row, value)
            session.rollback()
            deliver(session, row, -value)
            seen.append(health_of(shard))
    assert seen == ["ok", "warning"]
    assert "SHARD_TX_IDLE" in ownership_of(shard).report().detail
    assert "Weir's idle_timeout" in weir._errors.describe(raised.value.orig)
