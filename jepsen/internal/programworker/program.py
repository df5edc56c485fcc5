"""The generated application of the workload shard-faults, in Python; see main.go and handler.go.

Its logic is written once, as coroutines. Under threads they call only blocking functions, so they never suspend, and
`finish` runs them without an event loop.
"""

import asyncio
import json
import logging
import os
import random
import sys
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import psycopg
import pymysql

import weir
import weir.sql

NAME, SOCKETS, *FEATURES = sys.argv[1:]
TASKS = "asyncio" in FEATURES
LOOPS = ("poll", "deliver", "consume", "every", "loop")
KEYS = 24
POLL_INTERVAL = 0.5
WORK_TIME = 0.04
JOB_TIME = 0.01 / 3 if "many" in FEATURES else 0.01

Event = tuple[int, int, int, str]  # its id, number, key and marker
Step = Callable[..., Coroutine[Any, Any, Any]]


def open_database(name: str) -> Any:
    size = 2 if "small-pool" in FEATURES else 8
    url = f"host={SOCKETS} user=weir dbname={name} connect_timeout=2"
    if TASKS:
        return weir.sql.AsyncDatabase(lambda: psycopg.AsyncConnection.connect(url), size)
    if "mysql" in FEATURES or "mariadb" in FEATURES:
        return weir.sql.Database(
            lambda: pymysql.connect(unix_socket=f"{SOCKETS}/socket", user="weir", database=name), size)
    return weir.sql.Database(lambda: psycopg.connect(url), size)


db, second = open_database("app"), open_database("second")
were_slow: set[tuple[str, str]] = set()


def finish(step: Step) -> Callable[..., Any]:
    """Returns the function in the style that the program passes to Weir."""
    if TASKS:
        return step

    def blocking(*args: Any) -> Any:
        try:
            step(*args).send(None)
        except StopIteration as end:
            return end.value
        raise RuntimeError("a step has suspended without an event loop")

    return blocking


async def result(value: Any) -> Any:
    """Returns the result of a call of Weir or of the driver, in either style."""
    return await value if isinstance(value, Awaitable) else value


async def sleep(seconds: float) -> None:
    await result(asyncio.sleep(seconds)) if TASKS else time.sleep(seconds)


async def read(tx: Any, query: str) -> list[Any]:
    await result(tx.execute(query))
    return [tuple(row) for row in await result(tx.fetchall())]


def keys_of(shard: weir.Shard) -> str:
    return f"k % {shard.count} = {shard.name}" if shard.count else f"k = {shard.name}"


def measure_lags(owned: Sequence[weir.Assignment]) -> dict[str, float]:
    with open("lags.json", encoding="utf-8") as file:
        lags = {int(key): seconds for key, seconds in json.load(file).items()}
    return {
        s.name: max((lag for key, lag in lags.items() if (key % s.count if s.count else key) == int(s.name)), default=0)
        for s in owned
    }


async def value(shard: weir.Shard) -> str:
    async def count(tx: Any) -> str:
        return str((await read(tx, f"SELECT count(*) FROM handled WHERE {keys_of(shard)}"))[0][0])

    return str(await result(db.run(shard, finish(count), read_only=True)))


async def act(shard: weir.Shard, barrier: weir.Barrier, is_checkpoint: bool = False) -> None:
    values = " ".join(f"{arrival.shard}/{arrival.shard_count}={arrival.value}" for arrival in barrier.arrivals)
    look = "INSERT INTO seen SELECT '{}', {}, source, k, count(*) FROM handled GROUP BY source, k"

    async def publish(tx: Any) -> None:
        await result(tx.execute(look.format(barrier.name, 0)))
        if "bulk" in FEATURES:
            await result(tx.execute("SELECT repeat('x', 1000000) FROM pg_sleep(0.3), generate_series(1, 16)"))
        else:
            await sleep(0.3)
        await result(tx.execute(look.format(barrier.name, 1)))
        row = f"'{barrier.name}', '{values}', {is_checkpoint}, {barrier.token}"
        await result(tx.execute(f"INSERT INTO actions (barrier, arrivals, is_checkpoint, token) VALUES ({row})"))

    await result(db.once(shard, barrier, finish(publish)))


async def checkpoint(shard: weir.Shard, barrier: weir.Barrier) -> None:
    await act(shard, barrier, is_checkpoint=True)


class Owner:
    """One call of the handler."""

    def __init__(self, shard: weir.Shard) -> None:
        self.shard = shard
        self.mine = keys_of(shard)
        self.arrives = "loop" not in FEATURES

    def suffers(self, trouble: str) -> bool:
        return os.path.exists(f"{trouble}-{self.shard.name}")

    def check(self) -> None:
        if self.suffers("fail") or os.path.exists(f"broken-{NAME}"):
            raise RuntimeError("the harness makes this fail")

    def hold(self, source: str, which: str, seconds: float) -> None:
        file, end = Path(f"holds-{NAME}-{source}-{self.shard.name}-{which}"), time.time() + seconds
        file.touch()
        os.utime(file, (end, end))

    def hold_slowly(self, source: str, seconds: float) -> None:
        self.hold(source, "again" if (source, self.mine) in were_slow else "first", seconds)
        were_slow.add((source, self.mine))

    async def call(self, source: str, usual: float) -> None:
        if self.suffers("slow") and source != "deliver":
            self.hold_slowly(source, 2.5)
        await sleep(2.5 if self.suffers("slow") else usual)
        while self.suffers("hang") or self.suffers("hang-many"):
            if self.shard.stopping.is_set():
                raise TimeoutError("the call was given up")
            if source != "deliver":
                self.hold(source, "first", 0.5)
            await sleep(0.1)
        if os.path.exists("flaky") and random.random() < 0.02:
            raise RuntimeError("the harness makes this fail")
        self.check()

    async def work(self, tx: Any, source: str, usual: float) -> None:
        if source != "deliver":
            await self.call(source, usual)
        if self.suffers("slow-commit"):
            self.hold_slowly(source, 1.5)
            await result(tx.execute("INSERT INTO slow_commits VALUES (1)"))

    async def read(self, tx: Any, source: str, query: str) -> list[Event]:
        advances = f"watermark-by-{source}" in FEATURES
        highest = (await read(tx, "SELECT id FROM event_counter"))[0][0] if advances else 0
        events = await read(tx, query)
        if not events:
            self.shard.advance(highest)
        return events

    async def record(self, tx: Any, source: str, events: list[Event]) -> None:
        if not events:
            return self.check()
        if f"watermark-by-{source}" in FEATURES:
            self.shard.advance(events[-1][1])
        for _, number, key, _ in events:
            await result(tx.execute(f"INSERT INTO handled VALUES ('{source}', {key}, {number}, 0)"))
        await self.work(tx, source, WORK_TIME)

        async def mirror(inner: Any) -> None:
            for _, number, _, _ in events:
                await result(inner.execute(f"INSERT INTO mirror VALUES ({number})"))

        if "nested" in FEATURES:
            await result(second.run(self.shard, finish(mirror)))

    async def poll(self) -> None:
        async def batch(tx: Any) -> int:
            events = await self.read(
                tx, "poll", f"SELECT n, n, k, '' FROM outbox WHERE {self.mine} ORDER BY n LIMIT 100")
            for _, number, _, _ in events:
                await result(tx.execute(f"DELETE FROM outbox WHERE n = {number}"))
            await self.record(tx, "poll", events)
            return len(events)

        await result(db.poll(self.shard, finish(batch), POLL_INTERVAL, arrive=self.arrives))

    async def deliver(self) -> None:
        sent: set[Event] = set()

        async def take(tx: Any) -> list[Event]:
            return await self.read(
                tx, "deliver", f"SELECT n, n, k, '' FROM deliveries WHERE {self.mine} ORDER BY n LIMIT 100")

        async def send(events: list[Event]) -> None:
            await self.call("deliver", WORK_TIME)
            for accepted, event in enumerate(events):
                if accepted and os.path.exists("flaky"):
                    raise weir.sql.PartlySent(events[:accepted])
                sent.add(event)

        async def mark(tx: Any, events: list[Event]) -> None:
            for _, number, _, _ in events:
                await result(tx.execute(f"DELETE FROM deliveries WHERE n = {number}"))
            await self.record(tx, "deliver", [event for event in events if event in sent])

        await result(db.deliver(
            self.shard, finish(take), finish(send), finish(mark), POLL_INTERVAL, arrive=self.arrives))

    async def consume(self) -> None:
        async def batch(tx: Any, cursor: weir.sql.Cursor) -> None:
            due = f"{self.mine} AND id > {cursor.after.id} ORDER BY id LIMIT 100"
            events = await self.read(tx, "consume", f"SELECT id, n, k, marker FROM events WHERE {due}")
            await self.record(tx, "consume", [event for event in events if cursor.take(event[2], (0, event[0]))])

        await result(db.consume(
            self.shard, "events", finish(batch), POLL_INTERVAL, table="events", column="id",
            counter="" if "serial" in FEATURES else "event_counter", arrive=self.arrives,
        ))

    async def every(self) -> None:
        seconds, takes = (20, 1.5) if "midnight" in FEATURES else (1, JOB_TIME)
        interval = timedelta(seconds=seconds * 1.5 if "longer-periods" in FEATURES else seconds)

        async def job(tx: Any, period: weir.sql.Period) -> None:
            start, end = (round(at.timestamp() * 1000) for at in (period.start, period.end))
            await result(tx.execute(f"INSERT INTO handled VALUES ('every', {self.shard.name}, {end}, {start})"))
            if "midnight" in FEATURES:
                self.hold("every", "long", takes)
            await self.work(tx, "every", takes)

        def uneven(start: datetime) -> datetime:
            pair = start - (start - datetime.fromtimestamp(0, timezone.utc)) % (2 * interval)
            end = pair + (interval * 0.9 if start < pair + interval * 0.9 else 2 * interval)
            return (end - timedelta(microseconds=1)).astimezone(timezone(timedelta(seconds=19800)))

        periods: dict[str, Any] = {"calendar": uneven} if "calendar" in FEATURES else {"interval": interval}
        await result(db.every(
            self.shard, "job", finish(job), since=datetime.now(timezone.utc), arrive=self.arrives, **periods))

    async def loop(self) -> None:
        passed: Event | None = None
        due = 0.0
        while not self.shard.stopping.is_set():
            wait = self.shard.wait_for_barrier_async if TASKS else self.shard.wait_for_barrier
            if name := await result(wait(max(0, due - time.monotonic()))):
                with suppress(weir.BarrierCanceled):
                    await self.arrive(name)
                if time.monotonic() < due:
                    continue
            due = time.monotonic() + POLL_INTERVAL
            if self.suffers("stuck") or self.shard.stopping.is_set():
                continue

            async def step(tx: Any) -> Event | None:
                return await self.step(tx, passed)

            if passed := await result(db.run(self.shard, finish(step))):
                await self.arrive(passed[3])
                due = 0

    async def step(self, tx: Any, passed: Event | None) -> Event | None:
        events = await self.read(tx, "loop", f"""
            SELECT id, n, k, marker FROM events e WHERE n > (SELECT min(n) FROM offsets WHERE {self.mine})
            AND (marker <> '' OR ({self.mine} AND n > (SELECT n FROM offsets o WHERE o.k = e.k)))
            ORDER BY n LIMIT 100""")
        marker = next((event for event in events if event[3] and event != passed), None)
        events = events[:events.index(marker)] if marker else events
        if events:
            offset = events[-1][1]
            await result(tx.execute(f"UPDATE offsets SET n = {offset} WHERE {self.mine} AND n < {offset}"))
        await self.record(tx, "loop", [event for event in events if not event[3]])
        return marker

    async def arrive(self, name: str) -> None:
        arrive: Callable[..., Any] = self.shard.arrive_async if TASKS else self.shard.arrive
        await result(arrive(name, lambda: finish(value)(self.shard)))


async def handle(shard: weir.Shard) -> None:
    owner = Owner(shard)
    owner.check()
    for key in range(int(shard.name), KEYS, shard.count) if shard.count else [int(shard.name)]:
        Path(f"owner-{key}").write_text(NAME, encoding="utf-8")
    loops = [finish(getattr(owner, name)) for name in FEATURES if name in LOOPS]
    delay = 1 if "slow-start" in FEATURES else 0
    await sleep(delay)
    try:
        together = weir.sql.together_async if TASKS else weir.sql.together
        await result(loops[0]() if len(loops) == 1 else together(shard, *loops))
    finally:
        await sleep(delay)


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")
    weir.run(weir.Config(
        "jobs", name=NAME, lease=2, resizable="resizable" in FEATURES, arrival_value=finish(value),
        on_barrier=finish(act) if "action" in FEATURES else None,
        barrier_committed=db.committed if "action" in FEATURES else None,
        on_checkpoint=finish(checkpoint) if "checkpoints" in FEATURES else None,
        checkpoint_every=1 if "checkpoints" in FEATURES else None,
        progress_deadline=4 if "deadline" in FEATURES else None,
        lag=weir.Lag(measure_lags, limit=5) if "lag" in FEATURES else None,
    ), finish(handle))
