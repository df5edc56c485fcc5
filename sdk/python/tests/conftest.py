import pytest
from django.db import connections, models
from hang_fixtures import Handler
from sql_fixtures import SERVERS, Store, django_alias


@pytest.fixture(params=[*SERVERS, "sqlite3", "sqlite3 with autocommit"])
def store(request, tmp_path):
    store = Store(request.param, tmp_path)
    yield store
    store.db.close()


@pytest.fixture
def handler(monkeypatch):
    return Handler(monkeypatch)


@pytest.fixture
def alias(store):
    yield django_alias(store.driver, store.address)
    connections.close_all()


@pytest.fixture
def rows(store, alias):
    class Row(models.Model):
        v = models.IntegerField(primary_key=True)

        class Meta:
            app_label = db_table = store.table

    return Row.objects.using(alias)
