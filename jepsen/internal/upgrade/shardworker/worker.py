"""Works for the resized groups of the upgrade archives, as resized.go does. Its argument is the same JSON.

The generator of an archive runs it with the release's package, and the tests with the current one.
"""

import inspect
import json
import logging
import signal
import sqlite3
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any
from urllib.parse import urlsplit

import psycopg2
import pymysql

import weir
import weir.sql

IDS_PER_SEQUENCE = 10


def connect(database: dict[str, str]) -> Any:
    if database["File"]:
        return sqlite3.connect(database["File"], timeout=60, check_same_thread=False)
    url = urlsplit(database["URL"])
    if url.scheme == "mysql":
        return pymysql.connect(host=url.hostname, port=url.port or 0, user=url.username, database=url.path[1:])
    return psycopg2.connect(database["URL"])


def handler(database: dict[str, str]) -> Callable[[weir.Shard], None]:
    db = weir.sql.Database(lambda: connect(database))
    takes_table = "table" in inspect.signature(db.consume).parameters  # not up to release 0.6.0
    events: dict[str, Any] = {"table": "key_events", "column": "id"} if takes_table else {}
    if "counter" in inspect.signature(db.consume).parameters:  # not up to release 0.7.0
        events["counter"] = "key_events"

    def handle(shard: weir.Shard) -> None:
        def write(tx: Any) -> int:
            tx.execute(
                f"UPDATE key_writes SET stale = stale + CASE WHEN token > {shard.token} THEN 1 ELSE 0 END, "
                f"token = {shard.token}, writes = writes + 1 WHERE k % {shard.keys.count} = {shard.keys.number}"
            )
            return 0

        def consume(tx: Any, cursor: weir.sql.Cursor) -> None:
            write(tx)
            sequence, last = cursor.after
            tx.execute(
                f"SELECT id, k FROM key_events WHERE k % {shard.keys.count} = {shard.keys.number} "
                f"AND id > {sequence * IDS_PER_SEQUENCE + last} ORDER BY id"
            )
            for event, key in tx.fetchall():
                if cursor.take(key, divmod(event, IDS_PER_SEQUENCE)):
                    tx.execute(f"UPDATE key_events SET handled = handled + 1 WHERE id = {event}")

        if config["Consume"]:
            db.consume(shard, "events", consume, interval=0.5, **events)
        else:
            db.poll(shard, write, interval=0.5)

    return handle


logging.basicConfig(level=logging.INFO)
config = json.loads(sys.argv[1])
signals: list[int] = []
signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
with ExitStack() as workers:
    for name, at in config["Databases"].items():
        settings = weir.Config(
            group="resized-" + name, name=config["Name"], servers=config["Servers"], count=config["Count"],
            resizable=True, lease=3, stop_grace=60,
        )
        workers.enter_context(weir.Worker(settings, handler(at)))
    while not signals:  # a signal that another thread receives does not interrupt a wait of this one
        time.sleep(0.05)
