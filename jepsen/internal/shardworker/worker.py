"""The Python worker of the workloads for shards. It behaves like main.go, which explains the steps and the flags."""

import argparse
import json
import logging
import math
import os
import random
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar
from unittest import mock

import psycopg2

import weir
import weir.sql
from weir._lease import Period
from weir._sql import horizon

if TYPE_CHECKING:
    from psycopg2.extensions import connection as Connection, cursor as Cursor

T = TypeVar("T")

WORK_SECONDS = 0.1
WRITES_AFTER_STOP = 2
FLAKY_SHARE = 0.02

parser = argparse.ArgumentParser()
parser.add_argument("--group")
parser.add_argument("--name")
parser.add_argument("--lease-ms", type=int)
parser.add_argument("--control", action="store_true")
parser.add_argument("--outbox", type=int, default=0)
parser.add_argument("--failsafe", action="store_true")
parser.add_argument("--consume", action="store_true")
flags = parser.parse_args()
ledger = os.open(flags.name + ".ledger.jsonl", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
batches: dict[int, str] = {}  # by token, the events that the next write delivers
next_batches: dict[int, str] = {}  # the same for a consumer, until its transaction has committed
attempts: dict[int, ExitStack] = {}  # by token, the record of a consumer's next write


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def record(event: str, line: dict[str, object]) -> None:
    os.write(ledger, json.dumps({"event": event, "at": now(), **line}, separators=(",", ":")).encode() + b"\n")


def label(shard: weir.Shard) -> str:
    return f"{shard.name}/{shard.count}" if flags.outbox else shard.name


def relay(shard: weir.Shard, cursor: "Cursor") -> str:
    """Delivers the owner's batch, and returns the next one."""
    if not flags.outbox:
        return "[]"
    cursor.execute("SELECT relay(%s, %s, %s)::text", (batches.get(shard.token, "[]"), int(shard.name), shard.count))
    return str(cursor.fetchall()[0][0])


class Broken(Exception):
    """The harness has made this worker fail every shard."""


class Stopped(Exception):
    """The handler was stopped before this write."""


@contextmanager
def recorded(shard: weir.Shard) -> Iterator[None]:
    """Checks the lease, and records one write with all its retries."""
    begun = allowed = now()
    try:
        shard.check()
    except weir.NoLease:
        allowed = 0
    line: dict[str, object] = {
        "node": flags.name, "incarnation": str(os.getpid()), "call": "write", "sink": "PostgreSQL",
        "table": label(shard), "epoch": str(shard.token), "begun": begun, "allowed": allowed,
    }
    record("attempt", line)
    outcome = "failed"
    try:
        yield
        outcome = "accepted"
    except Broken:
        outcome = "broken"
        raise
    except Stopped:
        outcome = "stopped"
        raise
    except weir.NotOwner as error:
        if str(error).startswith("FENCED:"):  # the exception has its reason code only in its text
            outcome = "fenced"
        raise
    finally:
        record("outcome", {**line, "returned": now(), "outcome": outcome})


class RecordedDatabase(weir.sql.Database):
    """Records each call of `run`, which `poll` repeats."""

    def run(
        self, shard: weir.Shard, function: Callable[[Any], T], retry_for: float = 30.0, read_only: bool = False,
    ) -> T:
        with recorded(shard):
            time.sleep(WORK_SECONDS / 2)
            result, batches[shard.token] = super().run(
                shard, lambda cursor: (function(cursor), relay(shard, cursor)), retry_for, read_only,
            )
            return result


class ConsumingDatabase(weir.sql.Database):
    """Records each write from the previous commit to its own, so that the cursor's probes are part of it."""

    def _run(
        self, shard: weir.Shard, function: Callable[[Any, Any], T], retry_for: float = 30.0, read_only: bool = False,
    ) -> T:
        time.sleep(WORK_SECONDS / 2)
        cursor = super()._run(shard, function, retry_for, read_only)
        if cursor:  # otherwise the transaction has not called the function
            batches[shard.token] = next_batches[shard.token]
            attempts[shard.token].close()
            attempts[shard.token].enter_context(recorded(shard))
        return cursor


def connect() -> "Connection":
    while not Path("database.url").exists():  # in failsafe mode, a claim comes before the handler
        time.sleep(WORK_SECONDS)
    return psycopg2.connect(Path("database.url").read_text(), tcp_user_timeout=8000)


def write(shard: weir.Shard, cursor: "Cursor") -> int:
    if Path(flags.name + ".broken").exists():
        raise Broken("this worker is broken")
    if Path("flaky").exists() and random.random() < FLAKY_SHARE:
        raise RuntimeError("this write fails at random")
    time.sleep(WORK_SECONDS / 2)
    cursor.execute("SELECT write(%s, %s, %s, %s, false)", (flags.group, label(shard), shard.token, flags.name))
    return 1


def turns(shard: weir.Shard) -> Iterator[None]:
    """Yields until the shard is stopped, and then for the writes after that."""
    left = WRITES_AFTER_STOP
    while left:
        left -= shard.stopping.is_set()
        yield
        shard.load += 1


def write_unfenced(shard: weir.Shard) -> None:
    with closing(connect()) as connection:
        connection.autocommit = True
        for _ in turns(shard):
            with recorded(shard):
                time.sleep(WORK_SECONDS / 2)
                write(shard, connection.cursor())


def consume(shard: weir.Shard) -> None:
    def batch(tx: "Cursor", cursor: weir.sql.Cursor) -> None:
        write(shard, tx)
        next_batches[shard.token] = relay(shard, tx)
        tx.execute("SELECT * FROM next_events(%s, %s, %s)", (int(shard.name), shard.count, cursor.after.id))
        read, keys = tx.fetchall()[0]
        if read:
            taken = [event for event, key in zip(read, keys) if cursor.take(key, (0, event))]
            tx.execute("SELECT handle(%s, %s::bigint[], %s)", (flags.name, taken, len(taken) < len(read)))

    with suppress(Stopped), attempts.setdefault(shard.token, ExitStack()) as attempt:
        attempt.enter_context(recorded(shard))
        consumers.consume(shard, "events", batch, interval=0.01, table="events", column="id")
        raise Stopped


def consumes(shard: weir.Shard) -> bool:
    chosen = shard.token % 2 == 0 and shard.token % 3 != 0
    return bool(flags.consume) and (chosen or Path("catch-up").exists())


def handle(shard: weir.Shard) -> None:
    while not Path("database.url").exists():
        if shard.stopping.wait(WORK_SECONDS):
            return
    if flags.control and int(shard.name) % 2 == 0:
        write_unfenced(shard)
    elif consumes(shard):
        consume(shard)
    elif shard.token % 2 == 0:
        db.poll(shard, lambda cursor: write(shard, cursor))
    else:
        for _ in turns(shard):
            db.run(shard, lambda cursor: write(shard, cursor))


db = RecordedDatabase(connect, max_connections=32)
consumers = ConsumingDatabase(connect, max_connections=32)
if flags.control:  # like the Go build with the tag weirfault, the gate stays open until the incarnation ends
    mock.patch.object(Period, "valid", lambda self, margin=0: self.deadline > -math.inf).start()
    mock.patch.object(horizon, "still_open", lambda *_: frozenset()).start()  # and the cursor waits for no writer
logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
config = weir.Config(
    group=flags.group, name=flags.name, lease=flags.lease_ms / 1000, stop_grace=60, count=flags.outbox,
    resizable=flags.outbox > 0, failsafe=db.failsafe(limit=3600) if flags.failsafe else None,
)
weir.run(config, handle)
