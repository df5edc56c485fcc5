"""Connections and shards for the tests of the SQL fence."""

import os
import sqlite3
import uuid
from contextlib import asynccontextmanager, closing
from urllib.parse import urlsplit

import asyncpg
import django.conf
import django.db
import psycopg
import psycopg2
import pymysql
import sqlalchemy
from sqlalchemy.ext.asyncio import create_async_engine

import weir.sql
import weir.sqlalchemy
from weir._lease import Period, now
from weir._shard import Shard, ownership_of
from weir.v1.session_pb2 import Work

try:
    from weir._ownership import Ownership, Tenure
except ImportError:  # in the released packages
    from weir._shard import Ownership, Tenure

SERVERS = ["psycopg2", "psycopg2 with autocommit", "psycopg", "pymysql", "pymysql with autocommit"]
ENGINES = ["asyncpg engine"] + ([] if sqlalchemy.__version__.startswith("1.") else ["psycopg engine"])
ASYNC_KINDS = ["asyncpg", "psycopg", *ENGINES]


def connect(driver, address, autocommit=False):
    if driver == "sqlite3":
        return sqlite3.connect(address, check_same_thread=False, isolation_level=None if autocommit else "")
    if driver == "pymysql":
        url = urlsplit(address)
        return pymysql.connect(
            host=url.hostname, port=url.port, user=url.username, database=url.path[1:], autocommit=autocommit,
            ssl_disabled=True,
        )
    if driver == "psycopg":
        return psycopg.connect(address, autocommit=autocommit, prepare_threshold=None)  # for PgBouncer
    connection = psycopg2.connect(address)
    connection.autocommit = autocommit
    return connection


def engine_for(driver, creator, **options):
    scheme = {"pymysql": "mysql+pymysql", "sqlite3": "sqlite"}.get(driver, f"postgresql+{driver}")
    return sqlalchemy.create_engine(f"{scheme}://", creator=creator, poolclass=sqlalchemy.pool.QueuePool, **options)


def connect_async(driver, address):
    """Prepares no statement by name, for PgBouncer."""
    if driver == "asyncpg":
        return asyncpg.connect(address, statement_cache_size=0)
    return psycopg.AsyncConnection.connect(address, prepare_threshold=None)


def async_engine_for(driver, address, **options):
    url = urlsplit(address)._replace(scheme=f"postgresql+{driver}", query="").geturl()
    return create_async_engine(url, connect_args={"ssl" if driver == "asyncpg" else "sslmode": "disable"}, **options)


@asynccontextmanager
async def database(kind, address, size=1, explicit_commits=True, **options):
    driver, _, has_engine = kind.partition(" ")
    if has_engine:
        engine = async_engine_for(driver, address, pool_size=size, max_overflow=0, **options)
        yield weir.sqlalchemy.AsyncDatabase(engine, explicit_commits=explicit_commits)
        assert engine.sync_engine.pool.checkedout() == 0
        await engine.dispose()
    else:
        db = weir.sql.AsyncDatabase(lambda: connect_async(driver, address), size)
        yield db
        await db.close()


def django_alias(driver, address, **options):
    """Adds a database to Django's settings. For PostgreSQL, Django chooses the version of psycopg."""
    if not django.conf.settings.configured:
        pymysql.install_as_MySQLdb()
        django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.dummy"}})
        django.setup()
    url = urlsplit(str(address))
    alias = uuid.uuid4().hex
    django.db.connections.settings[alias] = {
        **django.db.connections["default"].settings_dict,
        "ENGINE": "django.db.backends." + {"pymysql": "mysql", "sqlite3": "sqlite3"}.get(driver, "postgresql"),
        "NAME": address if driver == "sqlite3" else url.path[1:],
        "HOST": url.hostname, "PORT": url.port, "USER": url.username,
        "OPTIONS": {"ssl_disabled": True, **options} if driver == "pymysql" else options,
    }
    return alias


def made_up_shard(group, token, name="0", count=2, cluster="c", forbid_ddl=False):
    """Returns a shard whose lease stays valid, so that only the database can reject a stale owner."""
    period = Period()
    period.deadline = now() + 600
    optional = {"forbid_ddl": True} if forbid_ddl else {}
    if "lowest_token" in Tenure.__annotations__:  # in the released packages
        tenure = Tenure(cluster, f"{group}/w{token}", 10, 0, None, lambda: None, lambda: 0, **optional)
        ownership = Ownership(tenure, period, 1)
    else:
        ownership = Ownership(Tenure(cluster, f"{group}/w{token}", 10, 0, None, lambda: None, **optional), period)
    return Shard(Work(group=group, shard=name, shard_count=count), token, ownership)


def health_of(shard):
    ownership = ownership_of(shard)
    return "stalled" if ownership.stall() else "warning" if ownership.report() else "ok"


class Store:
    def __init__(self, driver, directory):
        self.driver = driver
        self.file = directory / "db"
        self.group = uuid.uuid4().hex
        self.table = f"t{self.group}"
        self._has_events = False
        self.db = weir.sql.Database(self.connect)
        self.plain(f"CREATE TABLE {self.table} (v INTEGER PRIMARY KEY)")

    @property
    def address(self):
        if "sqlite3" in self.driver:
            return self.file
        return os.environ["MYSQL_URL" if "pymysql" in self.driver else "POSTGRES_URL"]

    def connect(self):
        name, _, autocommit = self.driver.partition(" ")
        return connect(name, self.address, bool(autocommit))

    def plain(self, statement):
        with closing(self.connect()) as connection:
            cursor = connection.cursor()
            cursor.execute(statement)
            rows = [row[0] for row in cursor.fetchall()] if cursor.description else None
            connection.commit()
            return rows

    def shard(self, *args, **kwargs):
        return made_up_shard(self.group, *args, **kwargs)

    def made_up_events(self):
        """Returns the arguments of `consume` for a test that invents its events. All are below the table's one id."""
        table = f"e{self.group}"
        if not self._has_events:
            self.plain(f"CREATE TABLE {table} (id BIGINT)")
            self.plain(f"INSERT INTO {table} VALUES (1000000)")
            self._has_events = True
        return {"table": table, "column": "id", "counter": table}

    def insert(self, value):
        return f"INSERT INTO {self.table} VALUES ({value})"

    def write(self, shard, value):
        self.db.run(shard, lambda cursor: cursor.execute(self.insert(value)))

    def values(self):
        return self.plain(f"SELECT v FROM {self.table} ORDER BY v")
