"""What happens to a whole worker process."""

import importlib.util
import json
import os
import queue
import signal
import subprocess
import sys
import textwrap
from pathlib import Path
from types import SimpleNamespace

import pytest

from weir import Config
from weir._evidence import read_evidence
from weir._exits import ExitProof
from weir.testing import eventually


@pytest.fixture
def start(weir_cluster, tmp_path):
    """Starts a command as a worker. All of them share a lock directory."""
    processes = []
    environment = {**os.environ, "WEIR_SERVERS": ",".join(weir_cluster.servers), "WEIR_LOCK_DIR": str(tmp_path)}

    def start(*command):
        processes.append(subprocess.Popen(
            command, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True,
        ))
        return processes[-1]

    yield start
    for process in processes:
        process.terminate()
        process.wait(30)


def python(body, **settings):
    body = textwrap.indent(textwrap.dedent(body), "    ")
    script = f"import ctypes, os, time, weir\ndef handle(shard):\n{body}\n"
    script += f"weir.run(weir.Config('g', **{settings}), handle)"
    return sys.executable, "-u", "-c", script


ANNOUNCE = "print('start', os.getpid()); shard.stopping.wait()"


def owners(cluster):
    return [shard.get("node") for shard in cluster.command("group", "shards", "g")["shards"]]


def workers(cluster):
    return cluster.command("group", "list")["groups"][0].get("workers")


@pytest.mark.parametrize("entry", [
    "weir.run(config, print)", "weir.run(config, handle)", "asyncio.run(serve())",
    "start().ended.result()", "start().ended.exception(3600)",
])
def test_a_signal_that_another_thread_receives_stops_a_worker_without_shards(start, entry):
    script = textwrap.dedent("""
        import asyncio, signal, threading, weir
        async def handle(shard):
            pass
        async def serve():
            task = asyncio.create_task(weir.serve(config, handle))
            signal.signal(signal.SIGTERM, lambda *_: task.get_loop().call_soon_threadsafe(task.cancel))
            await asyncio.wait([task])
        def start():
            worker = weir.Worker(config, print)
            signal.signal(signal.SIGTERM, lambda *_: worker.stop())
            return worker.start()
        def receive():
            pause = threading.Event().wait
            while not weir._worker.running_workers():
                pause(0.01)
            pause(0.3)
            signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
        config = weir.Config("g")
        threading.Thread(target=receive).start()
    """)
    assert start(sys.executable, "-c", script + entry).wait(20) == 0


def test_a_busy_interpreter_loses_the_lease_and_knows_it(start):
    worker = start(*python("""
        ctypes.PyDLL(None).sleep(2)  # holds the interpreter's lock
        print(shard.owned())
        shard.stopping.wait()
    """, count=1, lease=1))
    assert worker.stdout.readline() == "False\n"
    worker.kill()


def test_a_forked_child_owns_nothing_and_delays_the_proof_of_exit(start, weir_cluster):
    parent = start(*python("""
        if os.fork() == 0:
            print(shard.owned(), os.getpid())
            time.sleep(60)
        shard.stopping.wait()
    """, count=1, lease=30, name="parent"))
    owned, child = parent.stdout.readline().split()
    assert owned == "False"
    witness = start(*python(ANNOUNCE, count=1, name="witness"))
    eventually(lambda: workers(weir_cluster) == 2)
    parent.kill()
    with pytest.raises(TimeoutError):
        eventually(lambda: owners(weir_cluster) != ["g/parent"], timeout=1)
    os.kill(int(child), signal.SIGTERM)  # the worker's signal handler must not shield it
    eventually(lambda: owners(weir_cluster) == ["g/witness"], timeout=15)
    assert witness.stdout.readline().startswith("start")


@pytest.mark.parametrize("victim", ["python", "go"])
def test_workers_of_both_languages_prove_each_others_exits(start, weir_cluster, victim):
    commands = {
        "python": python(ANNOUNCE, count=1, lease=30, name="python"),
        "go": [os.environ["WEIR_BINARY"], "run", "g", "--lease", "30s", "--name", "go", "--",
               "sh", "-c", "echo start; exec sleep 60"],
    }
    first = start(*commands.pop(victim))
    assert first.stdout.readline().startswith("start")
    (witness, command), = commands.items()
    start(*command)
    eventually(lambda: workers(weir_cluster) == 2)
    first.send_signal(signal.SIGSTOP)
    with pytest.raises(TimeoutError):
        eventually(lambda: owners(weir_cluster) != [f"g/{victim}"], timeout=0.5)
    first.kill()
    eventually(lambda: owners(weir_cluster) == [f"g/{witness}"], timeout=15)


DYING = """
import asyncio, ctypes, faulthandler, os, resource, time, weir
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
os.environ["WEIR_CRASH_REPORTS"] = "on"
{prefix}def handle(shard):
    {death}
weir.run(weir.Config("g", count=1, stop_grace=1), handle)
"""
STOP = "weir._worker.running_workers()[0].stop(); "
HANG = STOP + "time.sleep(60)"
OTHER_WORKER = "w = weir.Worker(weir.Config('h', count=1), lambda s: s.stopping.wait()).start()\n" \
    "while not w.shards: time.sleep(0.01)\n"
ABORTED = "Fatal Python error: Aborted"


@pytest.mark.parametrize("prefix, death, shard, cause", [
    ("del os.environ['WEIR_CRASH_REPORTS']\n", HANG, "0", "HANDLER_HUNG"),
    ("del os.environ['WEIR_CRASH_REPORTS']\n", "os.abort()", "", ""),
    ("", "ctypes.string_at(0)", "0", "Fatal Python error: Segmentation fault"),
    (OTHER_WORKER, "w.stop(); w.ended.result(); os.abort()", "0", ABORTED),
    (OTHER_WORKER + "w.stop(); w.ended.result()\n", "os.abort()", "0", ABORTED),
    ("async ", "os.abort()", "", ABORTED),
    ("async ", HANG, "", "HANDLER_HUNG"),
    ("async ", f"await asyncio.to_thread(exec, {HANG!r}, globals())", "0", "HANDLER_HUNG"),
    ("faulthandler.enable()\n", "os.abort()", "", ""),
    ("", "os.fork() or os.abort(); os.wait(); os._exit(1)", "", ""),
])
def test_a_witness_reports_why_a_process_has_died(start, weir_cluster, tmp_path, prefix, death, shard, cause):
    assert start(sys.executable, "-c", DYING.format(prefix=prefix, death=death)).wait(30) != 0
    requests = queue.Queue()
    servers = SimpleNamespace(call=lambda method, request, response: requests.put(request))
    witness = ExitProof(Config("g", servers=weir_cluster.servers, lock_dir=str(tmp_path)), servers)
    witness.join()
    try:
        request = requests.get(timeout=15)
    finally:
        witness.leave(True)
    assert (request.shard, request.cause.partition(": the handler")[0]) == (shard, cause)


def test_witnesses_do_not_poll_in_step():
    witness, delays = ExitProof(Config("g"), None), []
    witness._left = SimpleNamespace(wait=lambda seconds: delays.append(seconds) or len(delays) == 100)
    witness._watch()
    assert 0.05 <= min(delays) < 0.09
    assert 0.11 < max(delays) <= 0.15


def test_evidence_of_both_languages(tmp_path):
    for case in json.loads((Path(__file__).parents[3] / "internal/node/exitproof/testdata/traces.json").read_text()):
        for name, text in {"crash": case["crash"], "id-hung": case["hung"], "id-17": '{"shard": "a"}'}.items():
            (tmp_path / name).write_text(text)
        assert read_evidence(tmp_path / "scope.id") == (case["shard"], case["cause"]), case["name"]


def test_a_hung_handler_ends_the_process_after_the_other_shards_are_handed_over(start, weir_cluster):
    worker = start(*python("""
        print("start\\n", end="")  # one write, because two handlers print at once
        time.sleep(60) if shard.name == "0" else shard.stopping.wait()
    """, count=2, stop_grace=0.5, lease=3, name="a", lock_dir="off"))
    assert [worker.stdout.readline() for _ in range(2)] == ["start\n"] * 2
    worker.terminate()
    assert worker.wait(30) == 1
    assert [bool(owner) for owner in owners(weir_cluster)] == [True, False]


def test_a_forked_child_is_told_to_connect_after_the_fork(start):
    process = start(sys.executable, "-uc", textwrap.dedent("""
        import os, weir
        config = weir.Config("g")
        router, worker = weir.Router(config), weir.Worker(config, print)
        if os.fork() == 0:
            for use in lambda: router.owner("key"), worker.start, lambda: weir.Router(config):
                try:
                    use()
                except RuntimeError as error:
                    print(error)
        os._exit(0)
    """))
    assert process.stdout.read().count("after the fork") == 3


def test_an_exit_without_a_stop_is_a_graceful_shutdown(start, weir_cluster):
    process = start(sys.executable, "-uc", textwrap.dedent("""
        import threading, weir
        def handle(shard):
            started.set()
            shard.stopping.wait()
            print(shard.owned())
        started = threading.Event()
        weir.Worker(weir.Config("g", count=1, lease=30), handle).start()
        started.wait()
    """))
    assert process.stdout.read() == "True\n"
    assert process.wait(30) == 0
    assert not workers(weir_cluster)


def test_gevent_is_refused_until_grpc_cooperates(start):
    if not importlib.util.find_spec("gevent"):
        pytest.skip("gevent is not installed")
    process = start(sys.executable, "-uc", textwrap.dedent("""
        import gevent.monkey
        gevent.monkey.patch_all()
        import grpc.experimental.gevent, time, weir
        config = weir.Config("g", count=1)
        try:
            weir.Router(config)
        except RuntimeError as error:
            print(error)
        grpc.experimental.gevent.init_gevent()
        with weir.Worker(config, lambda shard: shard.stopping.wait()) as worker:
            while not worker.shards:
                time.sleep(0.02)
    """))
    assert process.wait(30) == 0
    assert "init_gevent" in process.stdout.read()
