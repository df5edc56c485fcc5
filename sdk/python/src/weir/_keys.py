"""The mapping from keys to shards. It is the same in every language, and never changes."""

import hashlib
import math
from dataclasses import dataclass

from weir._errors import WeirError


def key_hash(key: str | bytes) -> int:
    """Returns the first eight bytes of the key's SHA-256. Store it with a row, to select rows under any count."""
    data = key.encode() if isinstance(key, str) else key
    return int.from_bytes(hashlib.sha256(data).digest()[:8], "big")


def shard_of(key: str, count: int) -> str:
    """Returns the name of the key's shard. For named shards, whose count is 0, that is the key itself."""
    return str(key_hash(key) % count) if count > 0 else key


@dataclass(frozen=True)
class Keys:
    """The keys whose hash, modulo `count`, is `number`. Both are 0 for a named shard."""

    number: int = 0
    count: int = 0

    def __contains__(self, key: str | bytes) -> bool:
        return self.count > 0 and key_hash(key) % self.count == self.number

    def overlaps(self, other: "Keys") -> bool:
        """Reports whether a key can be in both sets. Only the application knows the keys of a named shard."""
        if self.count == 0 or other.count == 0:
            return True
        return (self.number - other.number) % math.gcd(self.count, other.count) == 0

    def buckets(self, total: int) -> list[int]:
        """Divides all keys into `total` buckets, by their hash modulo `total`, and returns those in the set.

        A bucket keeps its keys through every resize, so a token or an offset that is stored for each bucket stays
        valid. Never change `total`. This raises if `count` does not divide it, because shards would share a bucket.
        """
        if self.count < 1:
            raise WeirError("BUCKETS_MISMATCH", "a named shard has no buckets; store its token under its name")
        if total < 1 or total % self.count:
            raise WeirError("BUCKETS_MISMATCH", f"{total} buckets cannot be divided evenly among {self.count} shards; "
                            "the count must divide the number of buckets, so undo a resize by requesting the "
                            "earlier count")
        return list(range(self.number, total, self.count))

    def __str__(self) -> str:
        return f"{self.number}/{self.count}"


def parse_predecessors(words: str, heir: Keys) -> list[Keys]:
    """Expands `Work.predecessors`, in which */COUNT stands for every shard of that count that overlaps the heir."""
    found = []
    for word in words.split():
        number, _, text = word.partition("/")
        count = int(text)
        stride = max(math.gcd(heir.count, count), 1)
        numbers = range(heir.number % stride, count, stride) if number == "*" else [int(number)]
        found += [Keys(n, count) for n in numbers]
    return found
