"""The Python worker of the workload shard-faults. It behaves like main.go, which explains the steps and the flags."""

import argparse
import json
import logging
import math
import os
import random
import time
from contextlib import closing
from pathlib import Path
from unittest import mock

import psycopg2

from weir_lease import Period
from weir_worker import Config, Fenced, Shard, run

WORK_SECONDS = 0.1
WRITES_AFTER_STOP = 2
FLAKY_SHARE = 0.02

parser = argparse.ArgumentParser()
parser.add_argument("--group")
parser.add_argument("--name")
parser.add_argument("--lease-ms", type=int)
parser.add_argument("--control", action="store_true")
flags = parser.parse_args()
ledger = os.open(flags.name + ".ledger.jsonl", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def record(event: str, line: dict[str, object]) -> None:
    os.write(ledger, json.dumps({"event": event, "at": now(), **line}, separators=(",", ":")).encode() + b"\n")


def handle(shard: Shard) -> None:
    while not Path("database.url").exists():
        if shard.stopping.wait(WORK_SECONDS):
            return
    with closing(psycopg2.connect(Path("database.url").read_text(), connect_timeout=8, tcp_user_timeout=8000)) as db:
        db.autocommit = True
        left = WRITES_AFTER_STOP
        while left:
            left -= shard.stopping.is_set()
            write(shard, db.cursor())


def write(shard: Shard, cursor: "psycopg2.extensions.cursor") -> None:
    begun = now()
    shard.check()
    line: dict[str, object] = {
        "node": flags.name, "incarnation": str(os.getpid()), "call": "write", "sink": "PostgreSQL",
        "table": shard.name, "epoch": str(shard.token), "begun": begun, "allowed": begun,
    }
    record("attempt", line)
    outcome = "failed"
    try:
        if Path(flags.name + ".broken").exists():
            outcome = "broken"
            raise RuntimeError("this worker is broken")
        if Path("flaky").exists() and random.random() < FLAKY_SHARE:
            raise RuntimeError("this write fails at random")
        time.sleep(WORK_SECONDS)
        fenced = not flags.control or int(shard.name) % 2 == 1
        cursor.execute("SELECT write(%s, %s, %s, %s, %s)", (flags.group, shard.name, shard.token, flags.name, fenced))
        if cursor.fetchone() != (True,):
            outcome = "fenced"
            raise Fenced("a later owner has written")
        outcome = "accepted"
        shard.load += 1
    finally:
        record("outcome", {**line, "returned": now(), "outcome": outcome})


if flags.control:  # like the Go build with the tag weirfault, the gate stays open until the incarnation ends
    mock.patch.object(Period, "valid", lambda self, margin=0: self.deadline > -math.inf).start()
logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
run(Config(group=flags.group, name=flags.name, lease=flags.lease_ms / 1000, stop_grace=60), handle)
