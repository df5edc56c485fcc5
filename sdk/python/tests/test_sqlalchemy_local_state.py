"""Settings and temporary rows that outlive a commit inside one transaction."""

from contextlib import nullcontext

import pytest
from sql_fixtures import engine_for, health_of
from sqlalchemy import func, select, text
from sqlalchemy.orm import Session

import weir.sql
import weir.sqlalchemy

pytestmark = pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
every_choice = pytest.mark.parametrize("choice, health", [(True, None), (False, "ok")])
TENANT = text("SET LOCAL app.tenant = 'a'")


@pytest.fixture
def engine(store):
    engine = engine_for(store.driver, store.connect, future=True)
    yield engine
    engine.dispose()


def commit_rows(store, engine, choice, preludes, first=()):
    """Returns the shard's health after one block with a row and a commit for each list of statements."""
    shard = store.shard(1)
    with weir.sqlalchemy.Database(engine, explicit_commits=choice).transaction(shard) as connection:
        for statement in first:
            connection.execute(statement)
        for value, prelude in enumerate(preludes):
            with Session(connection) as session:
                for statement in [*prelude, text(store.insert(value))]:
                    session.execute(statement)
                session.commit()
    return health_of(shard)


@every_choice
@pytest.mark.parametrize("setting", [
    TENANT, text("SELECT set_config('app.tenant', 'a', true)"), select(func.set_config("app.tenant", "a", True)),
    text("-- for row security\n  SET LOCAL app.tenant = 'a'"),
])
def test_no_row_is_silently_written_under_the_setting_of_another(store, engine, setting, choice, health):
    with nullcontext() if health else pytest.raises(weir.sql.RolledBack, match="app.tenant.*db.session"):
        assert commit_rows(store, engine, choice, [[setting], []]) == health
    assert store.values() == ([0, 1] if health else [])


@every_choice
def test_no_staging_table_silently_keeps_its_rows(store, engine, choice, health):
    with engine.begin() as connection:
        connection.execute(text("CREATE TEMP TABLE staging (v int) ON COMMIT DELETE ROWS"))
    with nullcontext() if health else pytest.raises(weir.sql.RolledBack, match="temporary table staging"):
        assert commit_rows(store, engine, choice, [[text("INSERT INTO staging VALUES (1)")]] * 2) == health
    assert store.values() == ([0, 1] if health else [])


@pytest.mark.parametrize("first, preludes", [
    ([TENANT], [[], []]),
    ([], [[TENANT], [text("SELECT 1"), TENANT]]),
    ([], [[text("SET LOCAL lock_timeout = 900")], []]),
    ([], [[text("SELECT set_config('app.tenant', 'a', false)")], []]),
    ([], [[text("SELECT 'please set local time'")], []]),
    ([], [[TENANT, text("CREATE TEMP TABLE staging ON COMMIT DROP AS SELECT 1")]]),
], ids=["for the block", "for each row", "harmless", "not local", "only text", "one commit"])
def test_state_that_reaches_no_other_row_by_mistake_is_allowed(store, engine, first, preludes):
    assert commit_rows(store, engine, True, preludes, first) == "ok"
    assert len(store.values()) == len(preludes)


@pytest.mark.parametrize("ending", [Session.commit, Session.rollback])
@pytest.mark.parametrize("where, is_refused", [("first row", True), ("each row", False), ("block", False)])
def test_no_row_is_silently_written_to_the_schema_of_another(store, engine, ending, where, is_refused):
    options = {"schema_translate_map": {None: "tenant"}}
    db = weir.sqlalchemy.Database(engine)
    with pytest.raises(weir.sql.RolledBack, match="schema_translate_map") if is_refused else nullcontext():
        with db.transaction(store.shard(1)) as connection, Session(connection) as session:
            connection.execution_options(**options if where == "block" else {})
            session.connection(execution_options={} if where == "block" else options)
            ending(session)
            session.connection(execution_options=options if where == "each row" else {})
            session.execute(text(store.insert(1)))
            session.commit()
    assert store.values() == ([] if is_refused else [1])
