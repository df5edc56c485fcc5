"""The positions that a shard's keys have reached under other counts."""

import math
from typing import NamedTuple

from weir._keys import Keys

# Limits the memory and the time that finding the lowest position needs after a history of coprime counts.
MAX_PERIOD = 1 << 16


class Position(NamedTuple):
    """An event's place in the order of all shards' events. It must be unique, and above (0, 0).

    Leave `sequence` at 0 if ids become visible in order.
    """

    sequence: int = 0
    id: int = 0

    @property
    def leading(self) -> int:
        """The value of the column by which the events are ordered first."""
        return self.sequence or self.id


NO_ROW = (Keys(0, 0), Position())


class Inherited:
    """The cursor rows that overlap a shard. A key's position is the highest of the rows that contain it."""

    def __init__(self, shard: Keys, rows: dict[Keys, Position]) -> None:
        self.rows = rows
        self._counts = {keys.count for keys in rows}
        self.lowest = self._lowest(shard)
        self.furthest = max(rows.items(), key=lambda row: row[1], default=NO_ROW)

    def covers(self, hash: int, at: Position) -> bool:
        """Reports whether an event has been handled."""
        return any(self.rows.get(Keys(hash % count, count), Position()) >= at for count in self._counts)

    def _lowest(self, shard: Keys) -> Position:
        """Adds rows, highest first, until they contain all the shard's keys.

        Leaving out a row can only lower the result, and the shard then reads events that `covers` filters out.
        """
        missing = bytearray([1])  # item i stands for the hashes number + i * count, with the length as the period
        for keys, at in sorted(self.rows.items(), key=lambda row: row[1], reverse=True):
            divisor = math.gcd(shard.count, keys.count)
            step = keys.count // divisor
            first = (keys.number - shard.number) // divisor * pow(shard.count // divisor, -1, step) % step
            period = math.lcm(len(missing), step)
            if period > MAX_PERIOD:
                continue
            missing *= period // len(missing)
            missing[first::step] = bytes(period // step)
            if 1 not in missing:
                return at
        return Position()
