"""A worker whose shards arrive at a barrier when a file named "SHARD BARRIER" appears in a directory."""

import sys
from pathlib import Path

import weir

NAME, DIRECTORY = sys.argv[1], Path(sys.argv[2])


def handle(shard: weir.Shard) -> None:
    while not shard.stopping.wait(0.05):
        shard.progress()
        for marker in DIRECTORY.glob(f"{shard.name} *"):
            try:
                shard.arrive(marker.name.partition(" ")[2])
            except weir.BarrierCanceled:
                pass
            marker.unlink()


def act(shard: weir.Shard, barrier: weir.Barrier) -> None:
    (DIRECTORY / barrier.name).touch()


def has_acted(shard: weir.Shard, name: str) -> bool:
    return (DIRECTORY / name).exists()


weir.run(weir.Config("ledger", count=2, name=NAME, on_barrier=act, barrier_committed=has_acted), handle)
