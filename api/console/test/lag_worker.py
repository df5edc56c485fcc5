"""A worker of the group lagging. Its shard 1 is busy, and reports a lag of 135 s against a limit of 120 s."""

from collections.abc import Sequence

from weir import Assignment, Config, Lag, Shard, run


def measure(shards: Sequence[Assignment]) -> dict[str, float]:
    return {shard.name: 135 if shard.name == "1" else 5 for shard in shards}


def work(shard: Shard) -> None:
    while not shard.stopping.wait(0.1):
        shard.load += 10 * int(shard.name)


if __name__ == "__main__":
    run(Config("lagging", count=2, lag=Lag(measure, limit=120, interval=0.5)), work)
