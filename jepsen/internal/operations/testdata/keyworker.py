"""Usage: keyworker.py GROUP NAME SERVERS KEYS

Does what shardScript in group_test.go does. The rolling upgrade runs it with the Python package of a release.
"""

import fcntl
import logging
import sys
from contextlib import ExitStack

import weir

group, name, servers, keys = sys.argv[1:]


def handle(shard: weir.Shard) -> None:
    with ExitStack() as opened:
        owned = range(shard.keys.number, int(keys), shard.keys.count)
        files = [opened.enter_context(open(f"{key}.tokens", "a", buffering=1)) for key in owned]
        for file in files:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                file.write("overlap\n")
        while not shard.stopping.is_set():
            for file in files:
                shard.check()
                file.write(f"{shard.token}\n")
            shard.stopping.wait(0.25)


logging.basicConfig(level=logging.INFO)
weir.run(weir.Config(group=group, name=name, servers=servers.split(","), resizable=True), handle)
