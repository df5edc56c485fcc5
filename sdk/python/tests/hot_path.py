"""The Python part of `make bench ONLY=hot-path`, which passes a database with the table t, and reads the rates."""

import json
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

from sql_fixtures import connect, made_up_shard

import weir.sql

DRIVER, URL = sys.argv[1:3]
ROUNDS, TURN = int(sys.argv[3]), float(sys.argv[4])
CLIENTS = 16


def update(cursor):
    cursor.execute("UPDATE t SET n = n + 1 WHERE id = %s", (random.randrange(1000),))


def read(cursor):
    cursor.execute("SELECT n FROM t WHERE id = %s", (random.randrange(1000),))
    cursor.fetchall()


def rate(clients, call, work):
    def loop(client):
        calls = 0
        while time.monotonic() - began < TURN:
            call(client, work)
            calls += 1
        return calls

    began = time.monotonic()
    with ThreadPoolExecutor(clients) as threads:
        return sum(threads.map(loop, range(clients))) / (time.monotonic() - began)


def main():
    connections = [connect(DRIVER, URL) for _ in range(CLIENTS)]
    shards = [made_up_shard("python", 1 + number, str(number), CLIENTS) for number in range(CLIENTS)]
    db = weir.sql.Database(partial(connect, DRIVER, URL), CLIENTS)

    def plain(client, work):
        with closing(connections[client].cursor()) as cursor:
            work(cursor)
        connections[client].commit()

    def fenced(client, work):
        db.run(shards[client], work)

    for work in (update, read):
        for clients in (1, CLIENTS):
            rounds = [[rate(clients, call, work) for call in (plain, fenced)] for _ in range(ROUNDS + 1)]
            bases, rates = zip(*rounds)
            print(json.dumps({"work": work.__name__, "clients": clients, "bases": bases, "rates": rates}))


if __name__ == "__main__":
    main()
