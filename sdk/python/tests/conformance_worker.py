"""A worker for `weir conformance`. Usage: conformance_worker.py threads|asyncio|BUG"""

import asyncio
import math
import os
import sys
import time
from unittest import mock

import weir
from weir._lease import Lease, Period, now
from weir._placements import Placements
from weir._runner import Runner
from weir.v1 import session_pb2 as pb


def say(event, shard):
    os.write(1, f"{event} {shard.name} {shard.token}\n".encode())


def in_thread(shard):
    say("start", shard)
    left = 10
    while left:
        left -= shard.stopping.is_set()
        shard.check()
        say("write", shard)
        time.sleep(0.02)


async def in_task(shard):
    say("start", shard)
    while True:
        try:
            await asyncio.sleep(0.02)
        finally:
            shard.check()
            say("write", shard)


def lease_from_the_ack(self, ack, renew=Lease.renew):
    if renewed := renew(self, ack):
        self.period.deadline = now() + self.seconds
    return renewed


def acks_of_any_term(self, ack, renew=Lease.renew):
    self._term = 0
    return renew(self, ack)


def orders_of_any_index(self, orders, on_orders=Placements.on_orders):
    self._min_index = 0
    on_orders(self, orders)


def report_before_the_return(self, advance=Runner.advance):
    return pb.PlacementReport(what=pb.REPORT_KIND_STOPPED) if self.shard.stopping.is_set() else advance(self)


BUGS = {
    "gate-never-closes": (Period, "valid", lambda self, margin=0: self.deadline > -math.inf),
    "lease-from-the-ack": (Lease, "renew", lease_from_the_ack),
    "acks-of-any-term": (Lease, "renew", acks_of_any_term),
    "orders-of-any-index": (Placements, "on_orders", orders_of_any_index),
    "report-before-the-return": (Runner, "advance", report_before_the_return),
}

if sys.argv[1] not in ("threads", "asyncio"):
    mock.patch.object(*BUGS[sys.argv[1]]).start()
weir.run(weir.Config("conformance", lease=2), in_task if sys.argv[1] == "asyncio" else in_thread)
