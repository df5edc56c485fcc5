"""The search for a statement's session among SQLAlchemy's frames. `.ci/sqlalchemy` runs this with each series."""

import pytest
from sqlalchemy import Column, Integer, create_engine, delete, event, insert, text, update
from sqlalchemy.orm import Session, declarative_base

from weir._sql.session_writes import calling_session


class Row(declarative_base()):
    __tablename__ = "t"
    id = Column(Integer, primary_key=True)
    n = Column(Integer)


def add(session):
    session.add(Row(id=2))
    return session


def inside_savepoint(session):
    with session.begin_nested():
        add(session)


WRITES = {
    "text": lambda session: session.execute(text("DELETE FROM t")),
    "insert": lambda session: session.execute(insert(Row), [{"id": 2}, {"id": 3}]),
    "update": lambda session: session.execute(update(Row).values(n=1)),
    "delete": lambda session: session.execute(delete(Row)),
    "query update": lambda session: session.query(Row).update({"n": 1}),
    "query delete": lambda session: session.query(Row).delete(),
    "flush": lambda session: add(session).flush(),
    "autoflush": lambda session: add(session).query(Row).count(),
    "commit": lambda session: add(session).commit(),
    "savepoint": inside_savepoint,
    "bulk objects": lambda session: session.bulk_save_objects([Row(id=2)]),
    "bulk insert": lambda session: session.bulk_insert_mappings(Row, [{"id": 2}]),
    "bulk update": lambda session: session.bulk_update_mappings(Row, [{"id": 1, "n": 1}]),
}


@pytest.fixture
def connection():
    engine = create_engine("sqlite://", future=True)
    with engine.connect() as connection:
        Row.metadata.create_all(connection)
        connection.execute(insert(Row).values(id=1))
        yield connection
    engine.dispose()


@pytest.fixture
def writers(connection):
    """Lists the result of the search for each write."""
    found = []

    @event.listens_for(connection, "before_cursor_execute")
    def note(_connection, _cursor, statement, *_):
        if statement.startswith(("INSERT", "UPDATE", "DELETE")):
            found.append(calling_session())

    return found


@pytest.mark.parametrize("write", WRITES.values(), ids=WRITES)
def test_a_write_belongs_to_the_session_that_sends_it(connection, writers, write):
    with Session(connection) as idle, Session(connection) as session:
        idle.get(Row, 1)
        write(session)
        assert set(writers) == {session}


def test_a_write_of_the_connection_belongs_to_no_session(connection, writers):
    with Session(connection) as session:
        session.get(Row, 1)
        connection.execute(delete(Row))
        assert writers == [None]


def test_a_session_that_another_calls_is_found_first(connection, writers):
    with Session(connection) as outer, Session(connection) as inner:
        event.listen(outer, "before_flush", lambda *_: inner.execute(delete(Row)))
        add(outer).flush()
        assert writers == [inner, outer]
