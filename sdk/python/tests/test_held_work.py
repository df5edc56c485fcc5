"""Combines each way of getting work with each way of waiting, beside a heartbeat that keeps making progress.

The steps are text, because a loop in the function that takes the work compiles differently from one in a helper.
"""

import asyncio
import concurrent.futures
import itertools
import queue
import re
import threading
from textwrap import dedent, indent

import pytest
from hang_fixtures import LIBRARY

from weir._sql import new_job

SOURCES = {
    "consumer": """
        while not shard.stopping.is_set():
            row = await items.get()
            STEP
    """,
    "consumer that catches errors": """
        while (row := await items.get()) is not None:
            try:
                STEP
            except ValueError:
                await sleep(1)
    """,
    "poller": """
        while not shard.stopping.is_set():
            rows = fetch()
            for row in rows:
                STEP
            await sleep(1)
    """,
    "job of a row": """
        async def send(row):
            STEP
        while not shard.stopping.is_set():
            for row in fetch():
                start(send, row)
            await sleep(0.001)
    """,
}
# Each source, and whether the step is in the same function.
PLACES = [
    ("consumer", False), ("consumer that catches errors", True), ("poller", False), ("poller", True),
    ("job of a row", True),
]

STUCK = {
    "request": "await request()",
    "event": "await event.wait()",
    "future": "await result(future)",
    "semaphore": "await slots.acquire()",
    "queue without task_done": "await output.put(row); await output.join()",
    "reply in a queue": "reply = await replies.get()",
    "client from a queue": """
        client = await replies.get()
        try:
            await short_request()
        finally:
            replies.put_nowait(client)
    """,
    "own job": "await result(start(download))",
    "except clause": """
        try:
            await fail()
        except OSError:
            await request()
    """,
    "loop in an except clause": """
        try:
            await fail()
        except OSError:
            for part in parts:
                await request()
    """,
    "retry in an except clause": """
        try:
            await fail()
        except OSError:
            while not await refuse():
                await sleep(0.001)
    """,
    "clause that raises again": """
        try:
            await fail()
        except OSError:
            for part in parts:
                await request()
            raise
    """,
    "loop in a finally clause": """
        try:
            await short_request()
        finally:
            for part in parts:
                await request()
    """,
    "comprehension": "[await request() for part in parts]",
    "thread: generator in all": "all(request() for part in parts)",
    "thread: generator in tuple": "tuple(request() for part in parts)",
    "pages": """
        while await request():
            pass
    """,
    "retry by status": """
        while not await refuse():
            await sleep(0.001)
    """,
    "retry with a count": """
        attempts = 0
        while not shard.stopping.is_set():
            shard.check()
            try:
                await fail()
                break
            except OSError as error:
                attempts, last = attempts + 1, error
                await sleep(0.001)
    """,
    "retry in a for loop": """
        for attempt in itertools.count():
            if await refuse():
                break
            await sleep(0.001)
    """,
    "retry with a high limit": """
        for attempt in range(5000):
            try:
                await fail()
                break
            except OSError:
                await sleep(0.001)
    """,
    "retry with a helper's pause": """
        while not await refuse():
            await back_off()
    """,
    "retry without a pause": """
        while not shard.stopping.is_set():
            try:
                await time_out()
                break
            except OSError:
                pass
    """,
    "retry in new jobs": """
        while not await result(start(back_off)):
            await sleep(0)
    """,
    "task: gather": "await asyncio.gather(request(), request())",
    "task: gather beside a keepalive": "start(keep_alive); await asyncio.gather(request())",
    "task: wait": "await asyncio.wait([start(request)])",
    "task: shield": "await asyncio.shield(request())",
    "task: as_completed": "await next(iter(asyncio.as_completed([request()])))",
    "task: group": """
        async with asyncio.TaskGroup() as group:
            group.create_task(request())
    """,
    "task: retry of a timeout": """
        while True:
            try:
                await asyncio.wait_for(request(), 0.002)
                break
            except asyncio.TimeoutError:
                pass
    """,
    "task: retry in a thread": """
        while not await asyncio.to_thread(int):
            await sleep(0.001)
    """,
    "task: retry by a library": "await retry(time_out)",
}

HEALTHY = {
    "idle": "pass",
    "delay": "await sleep(3600)",
    "own job with progress": "await result(start(convert))",
    "own job with a delay": "await result(start(delay))",
    "semaphore of own job": "start(convert); shard.progress(); await slots.acquire()",
    "slow consumer": "await output.put('slow'); await output.join()",
    "wait with progress": """
        while not await refuse():
            shard.progress()
            await sleep(0.001)
    """,
    "stream with checks": """
        while not await short_request():
            shard.check()
    """,
    "many parts with retries": """
        for part in parts:
            shard.check()
            while await short_request() and not shard.stopping.is_set():
                await sleep(1)
    """,
    "many throttled parts": """
        for part in parts:
            await sleep(0.001)
    """,
    "many parts in an except clause": """
        try:
            await fail()
        except OSError:
            for part in parts:
                shard.check()
                await short_request()
    """,
    "subscription": """
        while await replies.get():
            pass
    """,
    "task: reply with a timeout": "await asyncio.wait_for(replies.get(), 3600)",
    "thread: join": "thread = threading.Thread(target=delay); thread.start(); thread.join()",
    "task: gather of a delay": "await asyncio.gather(delay())",
    "task: timeout": "await asyncio.wait_for(request(), 3600)",
    "task: group with a delay": """
        async with asyncio.TaskGroup() as group:
            group.create_task(delay())
    """,
}

STUCK_PROGRAMS = {
    "read in the same line": """
        while not shard.stopping.is_set():
            await helper(await items.get())
    """,
    "read before the loop": """
        row = await items.get()
        while row:
            await request()
            row = await items.get()
    """,
    "reply for a row that may be queued again": """
        while row := await items.get():
            if await replies.get():
                items.put_nowait(row)
    """,
    "job that borrows a client and returns a status": """
        async def send(row):
            client = await replies.get()
            return await short_request()
        while not shard.stopping.is_set():
            for row in fetch():
                start(send, row)
            await sleep(0.001)
    """,
    "job that returns its reply": """
        async def send(row):
            await output.put(row)
            return await replies.get()
        while not shard.stopping.is_set():
            for row in fetch():
                start(send, row)
            await sleep(0.001)
    """,
    "alert after the loop has failed": """
        try:
            while not shard.stopping.is_set():
                fetch()
                await fail()
                await sleep(1)
        except OSError:
            await request()
    """,
    "shared counter": """
        polls = 0
        async def count():
            nonlocal polls
            while not await short_request():
                polls += 1
        start(count)
        while row := await items.get():
            await request()
    """,
    "retry of a batch": """
        while not shard.stopping.is_set():
            rows = fetch()
            while rows and not await refuse():
                await sleep(0.001)
            await sleep(1)
    """,
    "later stage of a busy pipeline": """
        await output.put("slow")
        while row := await items.get():
            await result(future)
    """,
    "supervised heartbeat": """
        while not shard.stopping.is_set():
            start(heartbeat)
            fetch()
            await result(future)
            await sleep(1)
    """,
    "retry with a future": """
        while row := await items.get():
            while not future.done():
                await sleep(0.001)
    """,
    "item that is passed to a library": """
        while not shard.stopping.is_set():
            await items.get() and await request()
    """,
    "task: request together with a keepalive": """
        while row := await items.get():
            await asyncio.wait([start(request), start(keep_alive)])
    """,
    "task: join of a queue that only grows": """
        async def feed():
            while not await short_request():
                items.put_nowait("row")
        start(feed)
        while True:
            fetch()
            await items.join()
            await sleep(1)
    """,
    "task: poller beside a busy consumer": """
        await output.put("slow")
        while True:
            fetch()
            await asyncio.gather(request())
            await sleep(1)
    """,
}

HEALTHY_PROGRAMS = {
    "sleep in steps": """
        while not shard.stopping.is_set():
            fetch()
            while not await refuse():
                await sleep(0.001)
    """,
    "supervised sleep in steps": """
        async def run():
            while not await refuse():
                fetch()
                while not await refuse():
                    await sleep(0.001)
        while not shard.stopping.is_set():
            await run()
            await sleep(5)
    """,
    "stream after a poll that has caught up": """
        while fetch():
            await sleep(0.001)
        await request()
    """,
    "stream after a poll that an exception has ended": """
        try:
            while True:
                fetch()
                await fail()
                await sleep(1)
        except OSError:
            pass
        while not shard.stopping.is_set():
            await request()
    """,
    "pause in steps after an error": """
        while not shard.stopping.is_set():
            try:
                fetch()
                await fail()
            except OSError:
                for part in parts:
                    await sleep(0.001)
            await sleep(1)
    """,
    "conditional read": """
        while not shard.stopping.is_set():
            if not items.empty():
                await items.get()
            await sleep(0.001)
    """,
    "sleep while the queue is empty": """
        while await items.get():
            while items.empty():
                await sleep(0.001)
    """,
    "event after draining": """
        while not shard.stopping.is_set():
            while not items.empty():
                await items.get()
            await event.wait()
    """,
    "client before the item": """
        while not shard.stopping.is_set():
            client = await items.get()
            try:
                row = await replies.get()
            finally:
                items.put_nowait(client)
    """,
    "token before the item": """
        while await items.get():
            row = await replies.get()
    """,
    "two priorities": """
        while not shard.stopping.is_set():
            if not items.empty():
                row = await items.get()
            else:
                row = await replies.get()
    """,
    "read at the end of the loop": """
        row = await items.get()
        while row:
            row = await items.get()
    """,
    "thread: reply with a timeout": """
        while row := items.get():
            replies.get(timeout=3600)
    """,
    "task: job that fetches the next item": """
        async def next_item():
            return await replies.get()
        while not shard.stopping.is_set():
            fetch()
            await result(start(next_item))
            await sleep(1)
    """,
    "task: job that fetches the next batch": """
        async def next_batch():
            batch = [await replies.get()]
            while not replies.empty():
                batch.append(replies.get_nowait())
            return batch
        while not shard.stopping.is_set():
            fetch()
            await result(start(next_batch))
            await sleep(1)
    """,
    "own queue class": """
        class Inbox:
            async def get(self):
                await event.wait()
        inbox = Inbox()
        while await inbox.get():
            pass
    """,
    "backpressure": """
        while not shard.stopping.is_set():
            for row in fetch():
                await output.put("slow")
                while not await refuse():
                    await sleep(0.001)
            await sleep(1)
    """,
    "consumer of another style": """
        async def drain():
            while not items.empty():
                items.get_nowait()
                await short_request()
                items.task_done()
        for part in parts:
            items.put_nowait(part)
        start(drain)
        while not shard.stopping.is_set():
            fetch()
            await items.join()
            await sleep(1)
    """,
    "supervised consumers": """
        while not shard.stopping.is_set():
            consumer = start(keep_alive)
            fetch()
            await result(consumer)
            await sleep(1)
    """,
    "keepalive of a long step": """
        async def extend():
            while not event.is_set():
                await back_off()
        while not shard.stopping.is_set():
            for row in fetch():
                start(extend)
                await convert()
            await sleep(1)
    """,
    "long batch that only checks": """
        while not shard.stopping.is_set():
            fetch()
            for part in parts:
                shard.check()
                await short_request()
            await sleep(1)
    """,
    "busy consumer with a closure": """
        for part in parts[1:]:
            items.put_nowait(part)
        while (row := await items.get()) and not await short_request():
            await short_request() or (lambda: row)
    """,
    "task: watcher that was awaited during a slow item": """
        async def watch():
            await event.wait()
        async def pass_40_seconds():
            while clock.skipped < 40:
                await short_request()
        watcher = start(watch)
        while row := await items.get():
            await asyncio.wait([watcher, start(pass_40_seconds)], return_when=asyncio.FIRST_COMPLETED)
    """,
    "task: ticker": """
        while True:
            try:
                await asyncio.wait_for(items.get(), 0.001)
            except asyncio.TimeoutError:
                shard.check()  # without it, probes that all find the next call cannot tell it from a hang
                await short_request()
    """,
}

APPLICATION = """
async def fail():
    raise OSError

async def refuse():
    return shard.stopping.is_set()

async def back_off():
    await sleep(0.001)
    return shard.stopping.is_set()

async def time_out():
    shard.check()
    await short_request()
    raise OSError

async def delay():
    await sleep(3600)

async def download():
    while await request():
        pass

async def convert():
    while not await short_request():
        shard.progress()

async def keep_alive():
    while not shard.stopping.is_set():
        await sleep(0.001)

async def heartbeat():
    while not shard.stopping.is_set():
        shard.progress()
        await sleep(0.001)

async def next_stage():
    while item := await output.get():
        if item == "slow":
            await convert()

async def helper(row):
    STEP

async def main():
    start(heartbeat)
    start(next_stage)
    SOURCE
"""


def fill(template, name, text):
    return re.sub(rf"( *){name}", lambda match: indent(dedent(text).strip(), match[1]), template)


def task_tools(handler):
    def start(function, *args):
        handler.tasks.append(asyncio.create_task(function(*args)))
        return handler.tasks[-1]

    return {
        "start": start, "result": lambda future: future, "sleep": asyncio.sleep, "request": LIBRARY["async_request"],
        "short_request": LIBRARY["async_short_request"], "items": asyncio.Queue(), "output": asyncio.Queue(),
        "event": asyncio.Event(), "future": asyncio.Future(), "slots": asyncio.Semaphore(0),
        "replies": asyncio.Queue(),
    }


def thread_tools(handler):
    def release():
        for name in ("items", "output", "replies"):
            tools[name].put(None)
        while tools["output"].unfinished_tasks:
            tools["output"].task_done()
        tools["future"].set_result(None)
        tools["slots"].release()

    handler.pool = concurrent.futures.ThreadPoolExecutor(8)
    handler.release = release
    tools = {
        "start": handler.pool.submit, "result": concurrent.futures.Future.result, "request": handler.request,
        "sleep": handler.shard.stopping.wait, "short_request": handler.short_request, "items": queue.Queue(),
        "output": queue.Queue(), "event": handler.response, "future": concurrent.futures.Future(),
        "slots": threading.Semaphore(0), "replies": queue.Queue(),
    }
    return tools


def warnings_of(handler, kind, source, step, is_inline=True):
    def fetch():
        new_job.note_block(handler.shard, "fetch")
        handler.shard.progress()
        return [rows.pop()] if rows else []

    async def handle():
        names = task_tools(handler) if kind == "task" else thread_tools(handler)
        names.update(asyncio=asyncio, itertools=itertools, threading=threading, retry=LIBRARY["retry"])
        names.update(shard=handler.shard, clock=handler, fetch=fetch, parts=list(range(5000)), __name__="application")
        exec(compile(text, "application.py", "exec"), names)
        names["items"].put_nowait("row")
        names["start"](names["main"])
        return [warning async for warning in handler.warnings_for(130)]

    rows = ["row"]
    text = fill(APPLICATION, "SOURCE", fill(source, "STEP", step if is_inline else "await helper(row)"))
    text = fill(text, "STEP", step)
    if kind == "thread":
        text = re.sub(r"\b(async|await) ", "", text)
    return handler.run(handle)


def is_reported(warnings):
    return all(re.search("(may hang|semaphore or lock) at application.py:", warning) for warning in warnings[-4:])


def cases(steps):
    supported = [name for name in steps if hasattr(asyncio, "TaskGroup") or "group" not in name]
    pairs = itertools.product(("task", "thread"), supported)
    return [(kind, name) for kind, name in pairs if ":" not in name or name.startswith(kind)]


@pytest.mark.parametrize("source, is_inline", PLACES)
@pytest.mark.parametrize("kind, step", cases(STUCK))
def test_a_job_that_stays_at_one_row_is_reported(handler, source, is_inline, kind, step):
    assert is_reported(warnings_of(handler, kind, SOURCES[source], STUCK[step], is_inline))


@pytest.mark.parametrize("source, is_inline", PLACES)
@pytest.mark.parametrize("kind, step", cases(HEALTHY))
def test_a_job_may_be_idle_or_slow(handler, source, is_inline, kind, step):
    assert not any(warnings_of(handler, kind, SOURCES[source], HEALTHY[step], is_inline))


@pytest.mark.parametrize("kind, program", cases(STUCK_PROGRAMS))
def test_other_activity_does_not_hide_a_hang(handler, kind, program):
    assert is_reported(warnings_of(handler, kind, STUCK_PROGRAMS[program], "await request()"))


@pytest.mark.parametrize("kind, program", cases(HEALTHY_PROGRAMS))
def test_similar_loops_cause_no_warning(handler, kind, program):
    assert not any(warnings_of(handler, kind, HEALTHY_PROGRAMS[program], "pass"))
