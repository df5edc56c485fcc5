import pytest
from hang_fixtures import Handler
from sql_fixtures import SERVERS, Store


@pytest.fixture(params=[*SERVERS, "sqlite3", "sqlite3 with autocommit"])
def store(request, tmp_path):
    store = Store(request.param, tmp_path)
    yield store
    store.db.close()


@pytest.fixture
def handler(monkeypatch):
    return Handler(monkeypatch)
