"""A handler whose jobs hang, for the tests of the warnings."""

import asyncio
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from sql_fixtures import made_up_shard

import weir.sql
from weir import _open_jobs, _shard, _silence
from weir._calls import Call
from weir._open_calls import OpenCalls
from weir._shard import ownership_of
from weir._sql import hangs, new_job, silent_job

LIBRARY = {"__name__": "client", "Future": asyncio.Future, "sleep": asyncio.sleep}
exec(compile("""
def request(response):
    response.wait()

async def async_request():
    await Future()

def short_request(response):
    return response.wait(0.001)

async def async_short_request():
    await sleep(0.001)

async def retry(attempt):
    while True:
        try:
            return await attempt()
        except Exception:
            await sleep(0.001)
""", "site-packages/client.py", "exec"), LIBRARY)


class Handler:
    """Reviews its jobs on a clock that it can advance."""

    def __init__(self, monkeypatch):
        self.shard, self.response, self.pool = made_up_shard("g", 1), threading.Event(), ThreadPoolExecutor(2)
        self.request = partial(LIBRARY["request"], self.response)
        self.short_request = partial(LIBRARY["short_request"], self.response)
        self.release = lambda: None
        self.started, self.tasks, self.skipped = threading.Semaphore(0), [], 0
        clock = _silence.now
        for module in (_open_jobs, _shard, _silence, new_job, silent_job):
            monkeypatch.setattr(module, "now", lambda: clock() + self.skipped)

    def run(self, function, **options):
        async def main():
            call = Call(self.shard, None, None, OpenCalls())
            call._prepare()
            call.jobs.follow_current_task()
            try:
                return await function()
            finally:
                self.shard.stopping.set()
                self.response.set()
                self.release()
                self.pool.shutdown()

        self.silence = _silence.JobSilence(self.shard, weir.Config("g", **options))
        return asyncio.run(main())

    async def warning_after_100_seconds(self, has_progress=True):
        return [warning async for warning in self.warnings_for(100, has_progress)][-1]

    async def warnings_for(self, seconds, has_progress=True):
        for _ in range(seconds // 5):
            await asyncio.sleep(0.005)
            self.skipped += 5
            if has_progress:
                self.shard.progress()
            self.silence.review()
            probed = threading.Event()
            hangs._probes(os.getpid()).put(probed.set)
            probed.wait()
            yield getattr(ownership_of(self.shard).report(), "detail", "")

    def upload_pages(self):
        while not self.response.is_set():
            self.upload()

    def upload(self):
        self.started.release()
        self.request()

    def consume(self):
        while not self.shard.stopping.is_set():
            self.upload()

    async def start(self, kind, function):
        async def in_task():
            await asyncio.to_thread(function)

        if kind == "thread":
            threading.Thread(target=function).start()
        elif kind == "pool":
            self.pool.submit(function)
        elif kind == "executor":
            asyncio.get_running_loop().run_in_executor(None, function)
        else:
            self.tasks.append(asyncio.create_task(in_task() if kind == "task" else asyncio.to_thread(function)))
        await asyncio.to_thread(self.started.acquire)
