"""A queue on a fake clock, whose rows fail, are retried and are given up."""

import logging
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from dataclasses import dataclass

from sql_fixtures import health_of

from weir._calls import in_call, must_fence
from weir._sql import balance, failing, outer_errors, outer_series, row_ids, streak, worker_streak


@dataclass
class Row:
    is_bad: bool
    attempts: int = 2


def post(row):
    row.attempts -= 1
    return not row.is_bad


def charge(row):
    if not post(row):
        raise ValueError("declined")


def attempt(row):
    if not row.attempts:
        return "given up"
    return charge(row)


def branch_last(row, save):
    if row.attempts:
        charge(row)
        save()
    else:
        save()


def helper(row, save):
    save(attempt(row))


class Queue:
    """Handles one batch in each second of its own clock."""

    attempts = 2
    limit = 1000

    def __init__(self, store, monkeypatch):
        self.store, self.shard = store, store.shard(1)
        self.rows, self.random = [], random.Random(1)
        store.plain(store.insert(0))
        monkeypatch.setattr(logging.Logger, "handle", lambda *_: None)  # formatting the tracebacks is slow
        self.time = streak.now()
        for module in (balance, failing, outer_errors, outer_series, row_ids, streak, worker_streak):
            monkeypatch.setattr(module, "now", lambda: self.time)
        monkeypatch.setattr("weir._shard.now", lambda: self.time)

    def run(self, layout, style, seconds, bad_share, arrivals=(0, 1, 2, 3)):
        for row in self.rows:
            row.is_bad &= bad_share == 1
        handler = copy_context()
        handler.run(must_fence.set, self.shard)
        handler.run(in_call.set, True)
        seen = []
        for second in range(seconds):
            count = arrivals[second % len(arrivals)]
            self.rows.extend(Row(self.random.random() < bad_share, self.attempts) for _ in range(count))
            batch = self.random.sample(self.rows[:self.limit], min(len(self.rows), self.limit))
            self.rows[:self.limit] = [row for row in batch if row.is_bad and row.attempts]
            handler.run(layout if callable(layout) else getattr(self, layout), style, batch)
            self.time += 1
            seen.append(health_of(self.shard))
        return seen

    def search(self, cursor, rows):
        cursor.execute(f"SELECT v FROM {self.store.table}, generate_series(1, {len(rows)})")

    def saver(self, cursor):
        return lambda _=None: cursor.execute(f"UPDATE {self.store.table} SET v = v")

    def each(self, style, rows, save):
        for row in rows:
            try:
                style(row, save)
            except ValueError:
                logging.exception("failed")
                save()

    def one_block(self, style, rows):
        with self.store.db.transaction(self.shard) as cursor:
            self.search(cursor, rows)
            self.each(style, rows, self.saver(cursor))

    def block_per_row(self, style, rows):
        for batch in [*([row] for row in rows), []]:
            self.one_block(style, batch)

    def rolled_back(self, style, rows):
        for row in rows:
            with suppress(ValueError):
                self.store.db.run(self.shard, lambda cursor: style(row, self.saver(cursor)))

    def save_in_block(self, _=None):
        self.store.db.run(self.shard, lambda cursor: self.saver(cursor)())

    def between_blocks(self, style, rows):
        self.store.db.run(self.shard, lambda cursor: self.search(cursor, rows))
        self.each(style, rows, self.save_in_block)

    def threads(self, style, rows):
        self.store.db.run(self.shard, lambda cursor: self.search(cursor, rows))
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda row: self.each(style, [row], self.save_in_block), rows))
