"""Counts up once a second for each owned shard, in a SQLite file. Usage: counter.py GROUP FILE"""

import logging
import sqlite3
import sys
from contextlib import closing

from weir import Config, Fenced, Shard, run

SCHEMA = "CREATE TABLE IF NOT EXISTS counters (shard TEXT PRIMARY KEY, token INTEGER, value INTEGER)"
# The row keeps the newest token, so the statement changes nothing once a later owner has written.
INCREMENT = """INSERT INTO counters VALUES (?, ?, 1)
    ON CONFLICT (shard) DO UPDATE SET token = excluded.token, value = value + 1 WHERE token <= excluded.token"""


def count(shard: Shard) -> None:
    logging.info("shard %r starts with token %d", shard.name, shard.token)
    with closing(sqlite3.connect(sys.argv[2], isolation_level=None)) as db:
        db.execute(SCHEMA)
        while not shard.stopping.is_set():
            shard.check()
            if db.execute(INCREMENT, (shard.name, shard.token)).rowcount == 0:
                raise Fenced("a later owner has written")
            shard.load += 1
            shard.stopping.wait(1)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    run(Config(group=sys.argv[1]), count)
