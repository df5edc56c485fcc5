"""The relay of examples/outbox in Python. Both can share one table and one group."""

import logging
import os
import select
import threading
import time
import urllib.request
from collections.abc import Sequence
from contextlib import closing
from datetime import timedelta
from typing import Any

import psycopg2

import weir
import weir.sql

TAKE_BATCH = """SELECT id, jsonb_build_object('id', id, 'key', key, 'payload', payload)::text
FROM outbox WHERE hash %% %s = %s ORDER BY id LIMIT 100"""
OLDEST_EVENTS = """SELECT number, now() - min(created)
FROM unnest(%s::int[], %s::int[]) AS shard(number, count) JOIN outbox ON hash %% count = number GROUP BY number"""

Event = tuple[int, str]  # its id, and its JSON

db = weir.sql.Database(lambda: psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=2, tcp_user_timeout=5000))
waker = weir.sql.Waker()


def listen() -> None:
    """Wakes the shard of each new event. While there is no connection, the shards still poll."""
    url = os.environ.get("LISTEN_URL") or os.environ["DATABASE_URL"]
    while True:
        try:
            with closing(psycopg2.connect(url, connect_timeout=2, tcp_user_timeout=5000, keepalives_idle=10)) as link:
                receive(link)
        except psycopg2.Error as error:
            logging.warning("cannot listen, so events wait for the next poll; reconnecting: %s", error)
        time.sleep(1)


def receive(connection: Any) -> None:
    connection.autocommit = True
    connection.cursor().execute("LISTEN outbox")
    waker.wake_all()  # for the events that committed before LISTEN
    while True:
        select.select([connection], [], [])
        connection.poll()
        while connection.notifies:
            payload = connection.notifies.pop().payload
            if payload.isdecimal():
                waker.wake(int(payload))


def measure_lag(shards: Sequence[weir.Assignment]) -> dict[int, timedelta]:
    """Has a connection of its own, which busy shards cannot take away."""
    with closing(psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=2, tcp_user_timeout=5000)) as link:
        cursor = link.cursor()
        cursor.execute(OLDEST_EVENTS, ([shard.keys.number for shard in shards], [shard.count for shard in shards]))
        return dict(cursor.fetchall())


def publish(batch: list[Event]) -> None:
    events = f"[{', '.join(text for _, text in batch)}]"
    if url := os.environ.get("WEBHOOK_URL"):
        request = urllib.request.Request(url, events.encode(), {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, timeout=30) as response:
            if response.url != url:  # urllib has followed a redirect with an empty GET
                raise RuntimeError(f"the webhook has redirected to {response.url}")
    else:
        print(events, flush=True)


def remove(cursor: Any, batch: list[Event]) -> None:
    cursor.execute("DELETE FROM outbox WHERE id = ANY(%s)", ([number for number, _ in batch],))


def handle(shard: weir.Shard) -> None:
    def oldest(cursor: Any) -> list[Event]:
        cursor.execute(TAKE_BATCH, (shard.keys.count, shard.keys.number))
        return list(cursor.fetchall())

    db.deliver(shard, oldest, publish, remove, interval=0.2, wake_on=waker)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    if port := os.environ.get("PROBES_PORT"):
        weir.serve_probes(int(port))
    place = {"host": os.environ.get("NODE_NAME"), "zone": os.environ.get("ZONE")}
    labels = {label: value for label, value in place.items() if value}
    threading.Thread(target=listen, daemon=True).start()
    lag = weir.Lag(measure_lag, limit=60)
    weir.run(weir.Config(group="outbox", count=16, resizable=True, labels=labels, lag=lag), handle)
