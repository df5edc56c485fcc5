"""Runs the examples of the manual, verbatim, through a kill, a pause and a deploy."""

import asyncio
import logging
import os
import re
import signal
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from weir.testing import eventually

PAGE = Path(__file__).parents[3] / "docs/shards/python-frameworks.md"
COMMANDS = {
    "django": ["django", "bill", "--settings", "settings"],
    "fastapi": ["uvicorn", "main:app", "--host", "127.0.0.1", "--port", "0"],
}
SCHEMA = """
DROP TABLE IF EXISTS billing_event, billing_entry;
CREATE TABLE billing_event (id serial PRIMARY KEY, account int, created timestamptz DEFAULT now());
CREATE TABLE billing_entry (id serial PRIMARY KEY, event int, account int, token bigint)"""
MODELS = """
from django.db import models

class Event(models.Model):
    account = models.IntegerField()
    created = models.DateTimeField()

class Entry(models.Model):
    event = models.IntegerField()
    account = models.IntegerField()
    token = models.BigIntegerField()
"""
BLOCKED = "SELECT pid FROM pg_locks WHERE relation = 'billing_entry'::regclass AND NOT granted"
STALE = """SELECT late.id FROM billing_entry late JOIN billing_entry early
ON late.account % 4 = early.account % 4 AND late.id > early.id AND late.token < early.token"""
BATCH = 40


def examples_in(page):
    return re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)


def write_project(directory, address):
    command, application = examples_in(PAGE)
    assert max(command.count("\n"), application.count("\n")) <= 35
    url = urlsplit(address)
    database = {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": url.hostname, "PORT": url.port, "USER": url.username, "NAME": url.path[1:],
    }
    (directory / "billing/management/commands").mkdir(parents=True)
    for name, text in {
        "main.py": application,
        "settings.py": f"SECRET_KEY = 'test'\nINSTALLED_APPS = ['billing']\nDATABASES = {dict(default=database)}",
        "billing/__init__.py": "",
        "billing/models.py": MODELS,
        "billing/management/commands/bill.py": command,
    }.items():
        (directory / name).write_text(text)


@pytest.mark.parametrize("store", ["psycopg2"], indirect=True)
@pytest.mark.parametrize("framework", COMMANDS)
def test_an_example_books_each_event_once(store, framework, weir_cluster, tmp_path):
    def start():
        settings = {"WEIR_SERVERS": ",".join(weir_cluster.servers), "DATABASE_URL": store.address}
        line = [sys.executable, "-m", *COMMANDS[framework]]
        process = processes.enter_context(subprocess.Popen(line, cwd=tmp_path, env={**os.environ, **settings}))
        processes.callback(process.kill)
        return process

    @contextmanager
    def in_the_middle_of_batches():
        """Holds each shard between reading its events and booking them, and afterwards waits for all events."""
        with closing(store.connect()) as blocker:
            blocker.cursor().execute("LOCK billing_entry")
            store.plain(f"INSERT INTO billing_event (account) SELECT generate_series(1, {BATCH})")
            eventually(lambda: len(store.plain(BLOCKED)) == 4)
            yield
        eventually(lambda: not store.plain("SELECT id FROM billing_event"))

    def lag():
        return weir_cluster.command("group", "get", "billing").get("lag", {}).get("lag_ms", 0)

    write_project(tmp_path, store.address)
    store.plain(SCHEMA)
    with ExitStack() as processes:
        killed = start()
        with in_the_middle_of_batches():
            eventually(lag)
            killed.kill()
            paused = start()
        with in_the_middle_of_batches():
            paused.send_signal(signal.SIGSTOP)
            successor = start()
        paused.send_signal(signal.SIGCONT)
        with in_the_middle_of_batches():
            start()
            paused.terminate()
            successor.terminate()
        for replaced in (paused, successor):
            assert replaced.wait(30) in (0, -signal.SIGTERM)  # uvicorn raises the signal again after its shutdown
        with in_the_middle_of_batches():
            pass
    assert store.plain("SELECT event FROM billing_entry ORDER BY event") == list(range(1, 4 * BATCH + 1))
    assert store.plain(STALE) == []


def test_the_delivery_example_finishes_its_batch_in_a_deploy(weir_cluster):
    async def claim(shard, limit):
        return [{"id": number, "shard": shard} for number in range(limit)]

    async def post(row):
        posted.append(row["id"])
        while not row["shard"].stopping.is_set():
            await asyncio.sleep(0.01)
        await asyncio.sleep(0.2)
        if row["id"] == 3:
            raise OSError("refused")

    async def record(outcome, shard, row):
        shard.check()
        outcomes[row["id"]] = outcome

    posted, outcomes = [], {}
    names = {
        "asyncio": asyncio, "log": logging, "claim": claim, "post": post,
        "reschedule": partial(record, "later"), "mark_done": partial(record, "done"),
    }
    [example] = (code for code in examples_in(PAGE.with_name("python.md")) if "def deliver" in code)
    exec(example, names)
    worker = weir_cluster.start(names["handle"], "deliveries", count=1)
    eventually(lambda: len(posted) == 10)
    worker.stop()
    worker.ended.result(30)
    assert posted == list(range(10))
    assert outcomes == {**dict.fromkeys(posted, "done"), 3: "later"}
