"""Checks the fence of an application's own store. It makes the same calls as shardstest.CheckFence in Go."""

import contextlib
import inspect
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple, NoReturn

from weir._arrival import Barrier
from weir._errors import describe
from weir._keys import Keys

# The tokens are as large as real ones, but lower, so that a check on the wrong store fences out no real worker.
GENERATION = 1 << 36
FIRST_TOKEN = 14_000_000 * GENERATION
LONGER_TOKEN = 10**18  # the first with 19 digits
FAR = 1 << 20  # tokens at this distance differ even as doubles

ACCEPT = "the store must be empty at first, and must accept a token that equals the stored one"
FENCE = "store the token in claim unless a higher one is there, and make each write conditional on it"
DOUBLE = ("the tokens are probably compared as doubles, as by Lua's tonumber, which rounds neighbours to the same "
          "number; compare the text of weir.format_token instead")
WIDTH = "compare all 64 bits of the tokens, or the text of weir.format_token, which has a fixed width"
KEYS = "store a token for each bucket of Keys.buckets, and not one for each shard or for the whole store"
ACT = "store Barrier.token with the result, and commit only if the stored token is not higher"
AGAIN = "an action is repeated after an error or a failover, so it must succeed if its result is already there"
ORDER = "Barrier.sequence goes back when the cluster is restored, so order the commits by Barrier.token alone"


def check_fence(
    *,
    buckets: int,
    claim: Callable[[Keys, int], object],
    write: Callable[[Keys, int, int, int], object],
    read: Callable[[int], int],
    commit: Callable[[Barrier, int], object] | None = None,
    committed: Callable[[], int] | None = None,
) -> None:
    """Raises `AssertionError` unless a store rejects stale writes and accepts current ones. The store must be empty.

    It takes the functions through a stale owner, neighbouring tokens, a split, a merge, and stale and repeated actions.
    Each value is a small number above all earlier ones, so it can be stored as a record, a version or an offset.

    - `buckets` is the total for `Keys.buckets`. Use 1 for named shards, or a group that is never resized.
    - `claim(keys, token)` stores the token for all the shard's keys, unless a higher one is there.
    - `write(keys, token, bucket, value)` stores a value, and must raise if the token is stale.
    - `read(bucket)` returns the value that was last stored, or the highest if `write` stores it in several places.
    - `commit(barrier, value)` stores the result of an action, and `committed()` returns the last one. The barrier has
      no arrivals. Omit both if the group has no action.

    It makes one call at a time, so it cannot show that the store compares the token and writes in one atomic step.
    """
    if (commit is None) != (committed is None):
        raise TypeError("check_fence needs both commit and committed, or neither")
    if any(map(inspect.iscoroutinefunction, (claim, write, read, commit, committed))):
        raise TypeError("check_fence needs ordinary functions; run each coroutine with loop.run_until_complete")
    if buckets < 1:
        raise ValueError("buckets must be the total for Keys.buckets, or 1 if the group is never resized")
    shards = _Shards(claim, write, read)
    shards.check_owners()
    if buckets > 1:
        shards.check_resizes(buckets)
    if commit and committed:
        _Actions(commit, committed).check()


class _Owner(NamedTuple):
    token: int
    keys: Keys = Keys(0, 1)

    def __str__(self) -> str:
        return f"shard {self.keys} with token {self.token}"


class _Check:
    scenario = advice = ""
    value = 0  # the last one that was handed out

    def fail(self, problem: str) -> NoReturn:
        raise AssertionError(f"the fence fails with {self.scenario}: {problem}; {self.advice}")

    @contextlib.contextmanager
    def must_succeed(self, problem: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            self.fail(f"{problem}: {describe(error)}")


@dataclass
class _Shards(_Check):
    claim: Callable[[Keys, int], object]
    write: Callable[[Keys, int, int, int], object]
    read: Callable[[int], int]

    def check_owners(self) -> None:
        for scenario, advice, stale, current in [
            ("a stale owner", FENCE, FIRST_TOKEN, FIRST_TOKEN + FAR),
            ("neighbouring tokens", DOUBLE, FIRST_TOKEN + 2 * FAR + 1, FIRST_TOKEN + 2 * FAR + 2),
            ("a restore of the cluster", WIDTH, FIRST_TOKEN + 3 * FAR, FIRST_TOKEN + GENERATION),
            ("a token with more digits", WIDTH, LONGER_TOKEN - FAR, LONGER_TOKEN),
        ]:
            self.scenario, self.advice = scenario, ACCEPT
            self.claim_current(_Owner(stale))
            self.write_current(_Owner(stale), 0)
            self.write_current(_Owner(stale), 0)
            self.advice = advice
            self.take_over(_Owner(stale), _Owner(current), 0)

    def check_resizes(self, buckets: int) -> None:
        count = next(count for count in range(2, buckets + 1) if buckets % count == 0)
        parent, merged = _Owner(LONGER_TOKEN), _Owner(LONGER_TOKEN + 3 * FAR)
        first, last = _Owner(LONGER_TOKEN + FAR, Keys(0, count)), _Owner(LONGER_TOKEN + 2 * FAR, Keys(count - 1, count))

        # The last shard has another name than its parent, and claims before a sibling that has a lower token.
        self.scenario, self.advice = "a split", KEYS
        self.take_over(parent, last, buckets - 1)
        self.take_over(parent, first, 0)
        self.write_current(last, buckets - 1)
        self.scenario = "a merge"
        self.take_over(last, merged, buckets - 1)
        self.write_stale(first, merged, 0)

    def take_over(self, stale: _Owner, current: _Owner, bucket: int) -> None:
        """Checks that the claim alone shuts the stale owner out, and that it cannot claim the bucket back."""
        self.write_current(stale, bucket)
        self.claim_current(current)
        self.check_kept(current, bucket)
        self.write_stale(stale, current, bucket)
        self.write_current(current, bucket)
        with contextlib.suppress(Exception):  # it may fail or do nothing; the writes show whether it did harm
            self.claim(stale.keys, stale.token)
        self.check_kept(stale, bucket)
        self.write_stale(stale, current, bucket)
        self.write_current(current, bucket)

    def check_kept(self, claimant: _Owner, bucket: int) -> None:
        if (stored := self.read(bucket)) != self.value:
            self.advice = "a claim must change only the token, or each move loses the shard's progress"
            self.fail(f"the claim of {claimant} has changed the value of bucket {bucket} from {self.value} "
                      f"to {stored!r}")

    def claim_current(self, owner: _Owner) -> None:
        with self.must_succeed(f"{owner} is the newest owner, but its claim has failed"):
            self.claim(owner.keys, owner.token)

    def write_current(self, owner: _Owner, bucket: int) -> None:
        self.value += 1
        with self.must_succeed(f"{owner} owns bucket {bucket}, but its write has failed"):
            self.write(owner.keys, owner.token, bucket, self.value)
        if (stored := self.read(bucket)) != self.value:
            self.fail(f"{owner} has written {self.value} to bucket {bucket}, but read returns {stored!r}")

    def write_stale(self, stale: _Owner, current: _Owner, bucket: int) -> None:
        before, has_raised = self.read(bucket), False
        self.value += 1
        try:
            self.write(stale.keys, stale.token, bucket, self.value)
        except Exception:
            has_raised = True
        if self.read(bucket) != before:
            self.fail(f"{stale} has written to bucket {bucket} after {current} had claimed it")
        if not has_raised:
            self.advice = "raise weir.Fenced, or the handler continues as if its data were stored"
            self.fail(f"the store has ignored the stale write of {stale}, but write has reported success")


@dataclass
class _Actions(_Check):
    commit: Callable[[Barrier, int], object]
    committed: Callable[[], int]

    def check(self) -> None:
        def barrier(sequence: int, token: int) -> Barrier:
            return Barrier(f"check-{sequence}", (), sequence=sequence, token=FIRST_TOKEN + token)

        self.scenario, self.advice = "a repeated action", AGAIN
        self.value += 1
        for token in (0, 0, FAR):
            self.commit_current(barrier(11, token))

        for self.scenario, self.advice, stale, current in [
            ("a stale action", ACT, barrier(12, 2 * FAR), barrier(12, 3 * FAR)),
            ("the action of an earlier barrier", ACT, barrier(13, 4 * FAR), barrier(14, 5 * FAR)),
            ("actions with neighbouring tokens", DOUBLE, barrier(15, 6 * FAR + 1), barrier(16, 6 * FAR + 2)),
            ("an action after a restore of the cluster", ORDER, barrier(17, 7 * FAR), barrier(1, GENERATION)),
        ]:
            self.value += 1
            self.commit_current(current)
            with contextlib.suppress(Exception):  # Weir ignores the result of a stale action
                self.commit(stale, self.value + 1)
            if self.committed() != self.value:
                self.fail(f"the action with token {stale.token} has replaced the result of the one with token "
                          f"{current.token}")
            self.value += 1

    def commit_current(self, barrier: Barrier) -> None:
        action = f"the action with token {barrier.token}"
        with self.must_succeed(f"{action} is the newest, but its commit has failed"):
            self.commit(barrier, self.value)
        if (stored := self.committed()) != self.value:
            self.fail(f"{action} has committed {self.value}, but committed returns {stored!r}")
