"""A worker for `weir conformance --features all`. Usage: conformance_worker.py threads|asyncio"""

import asyncio
import json
import os
import sqlite3
import sys
import threading
import time
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from urllib.parse import urlencode

import weir
import weir.sql

settings = json.loads(os.environ["WEIR_CONFORMANCE"])
callbacks = settings.pop("callbacks").removeprefix("http://")
has_barriers = settings.pop("barriers", False)
has_transactions = settings.pop("transactions", False)
ERRORS = {"fail": RuntimeError, "fatal": weir.Fatal, "fenced": weir.Fenced, "panic": SystemExit}


def say(event, shard):
    os.write(1, f"{event} {shard.name} {shard.token}\n".encode())


def ask(event, **parameters):
    with closing(HTTPConnection(callbacks)) as connection:
        connection.request("GET", f"/{event}?{urlencode(parameters)}")
        return connection.getresponse().read().decode()


def obey(reply):
    if reply in ERRORS:
        raise ERRORS[reply]("as requested")
    return reply


def begin(shard):
    say("start", shard)
    return ask("handler", shard=shard.name, count=shard.count, warmed=shard.warmed)


def steps(shard, reply):
    """Yields before each pause. Once the shard is stopping, it makes 5 more writes, or 50 more checks that fail."""
    if obey(reply) == "return":
        return
    shard.ready()
    if has_transactions:
        threading.Thread(target=transact, args=[shard], daemon=True).start()
    left = 50
    while left > 0:
        cost = 1
        with suppress(weir.NotOwner):
            shard.check()
            say("write", shard)
            shard.load += 1
            cost = 10
        if "failsafe" in settings:
            with suppress(weir.NotOwner):
                shard.check_confirmed()
                say("read", shard)
        if shard.stopping.is_set():
            left -= cost
        yield
    ask("stopped", shard=shard.name, cause=shard.stop_cause.name.lower().replace("_", "-") if shard.stop_cause else "")


def transact(shard):
    def run(function):
        weir.sql.Database(lambda: sqlite3.connect(":memory:", check_same_thread=False)).run(shard, function)

    def outer(_):
        reply = ask("transaction", shard=shard.name)
        if reply == "nest":
            run(lambda _: None)
        elif reply == "arrive":
            shard.arrive("inside")

    result = "failed"
    with suppress(RuntimeError):
        run(outer)
        result = "committed"
    ask("transacted", shard=shard.name, result=result)


def committed(shard, _):
    return ask("committed", shard=shard.name) == "yes"


async def committed_in_loop(shard, name):
    return await asyncio.to_thread(committed, shard, name)


def next_barrier(shard, found):
    """Reads the shard's stream. `found` has the barriers that it has had."""
    reply = ask("stream", shard=shard.name)
    if reply.isdigit():
        shard.advance(int(reply))
    elif reply != "ok" and reply not in found:
        found.add(reply)
        return reply
    return shard.requested_barrier()


@contextmanager
def arriving(shard):
    result = "completed"
    try:
        yield lambda: f"v{shard.name}"
    except weir.BarrierCanceled:
        result = "canceled"
    except (weir.NotOwner, weir.WeirError, asyncio.CancelledError):
        result = "failed"
    ask("arrived", shard=shard.name, result=result)


def act(shard, barrier):
    values = ",".join(f"{a.shard}/{a.shard_count}:{a.value}" for a in barrier.arrivals)
    obey(ask("action", shard=shard.name, name=barrier.name, values=values))


async def act_in_loop(shard, barrier):
    await asyncio.to_thread(act, shard, barrier)


def in_thread(shard):
    found = set()
    for _ in steps(shard, begin(shard)):
        if has_barriers and (name := next_barrier(shard, found)):
            with arriving(shard) as value:
                shard.arrive(name, value)
        time.sleep(0.02)


async def in_task(shard):
    reply = asyncio.get_running_loop().run_in_executor(None, begin, shard)
    while not reply.done():
        with suppress(asyncio.CancelledError):
            await asyncio.wait([reply])
    found = set()
    for _ in steps(shard, reply.result()):
        if has_barriers and (name := next_barrier(shard, found)):
            with arriving(shard) as value:
                await shard.arrive_async(name, value)
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(0.02)


def warm_up(assignment):
    def await_discard():
        assignment.stopping.wait()
        ask("discard", shard=assignment.name)

    threading.Thread(target=await_discard, daemon=True).start()
    return obey(ask("warm-up", shard=assignment.name))


def store(event):
    async def in_loop(shard):
        return obey(await asyncio.to_thread(ask, event, shard=shard.name)) == "ok"

    return in_loop if sys.argv[1] == "asyncio" else lambda shard: obey(ask(event, shard=shard.name)) == "ok"


def measure(shards):
    replies = {shard.name: obey(ask("lag", shard=shard.name)) for shard in shards}
    return {name: int(reply) / 1000 for name, reply in replies.items() if reply != "ok"}


async def measure_in_loop(shards):
    return await asyncio.to_thread(measure, shards)


def route(router):
    while True:
        address = ""
        with suppress(TimeoutError, weir.WeirError):
            address = router.owner("order-17", timeout=0.02).address
        ask("route", address=address)
        time.sleep(0.02)


settings = {key.removesuffix("_ms"): value / 1000 if key.endswith("_ms") else value for key, value in settings.items()}
if "warm_up" in settings:
    settings.update(warm_up_timeout=settings["warm_up"], warm_up=warm_up)
if limit := settings.pop("lag_limit", 0):
    settings["lag"] = weir.Lag(measure_in_loop if sys.argv[1] == "asyncio" else measure, limit)
if "failsafe" in settings:
    settings["failsafe"] = weir.Failsafe(settings["failsafe"], store("claim"), store("confirm"))
if has_barriers:
    settings["on_barrier"] = act_in_loop if sys.argv[1] == "asyncio" else act
    settings["barrier_committed"] = committed_in_loop if sys.argv[1] == "asyncio" else committed
if settings.pop("probes", False):
    ask("probes", port=weir.serve_probes(0, "127.0.0.1").server_port)
if settings.pop("router", False):
    threading.Thread(target=route, args=[weir.Router(weir.Config("conformance"))], daemon=True).start()
weir.run(weir.Config("conformance", **settings), in_task if sys.argv[1] == "asyncio" else in_thread)
