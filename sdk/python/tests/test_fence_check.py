import pytest

import weir
from weir.testing import check_fence


def memory_fence(buckets, bug=""):
    """A correct fence, except for the named bug."""
    tokens, values, head = {}, {}, [weir.Barrier("", ()), 0]
    form = {"doubles": float, "32 bits": lambda token: token % 2**32, "unpadded text": str}.get(bug, weir.format_token)

    def slot(keys, bucket):
        return {"token for each shard": keys.number, "one token": 0}.get(bug, bucket)

    def is_stale(keys, token, bucket):
        return form(token) < form(tokens.get(slot(keys, bucket), 0))

    def claim(keys, token):
        for bucket in keys.buckets(buckets):
            if is_stale(keys, token, bucket) and bug != "unconditional claim":
                raise weir.Fenced
            if bug == "claim erases":
                values[bucket] = 0
            if bug != "no claim":
                tokens[slot(keys, bucket)] = token

    def write(keys, token, bucket, value):
        if not is_stale(keys, token, bucket) or bug == "write before the check":
            values[bucket] = value
        if is_stale(keys, token, bucket) and bug != "silent rejection":
            raise weir.Fenced

    def commit(barrier, value):
        last = head[0]
        if {
            "unconditional commit": False,
            "commit by doubles": float(barrier.token) < float(last.token),
            "commit only once": barrier.token <= last.token,
            "commit by sequence": (barrier.sequence, barrier.token) < (last.sequence, last.token),
        }.get(bug, barrier.token < last.token):
            raise weir.Fenced
        head[:] = barrier, value

    return dict(buckets=buckets, claim=claim, write=write, read=values.get, commit=commit, committed=lambda: head[1])


@pytest.mark.parametrize("buckets", [1, 2, 7, 15, 64])
def test_a_correct_fence_passes_once(buckets):
    fence = memory_fence(buckets)
    check_fence(**fence)
    with pytest.raises(AssertionError, match="must be empty"):
        check_fence(**fence)


@pytest.mark.parametrize("bug, message", [
    ("no claim", "a stale owner: .* has written to bucket 0 after .*; store the token in claim"),
    ("unconditional claim", "a stale owner: .* has written to bucket 0 after .*unless a higher one"),
    ("write before the check", "a stale owner: .* has written to bucket 0 after"),
    ("silent rejection", "a stale owner: .* reported success; raise weir.Fenced"),
    ("claim erases", "a stale owner: the claim of .* from 3 to 0; a claim must change only the token"),
    ("doubles", "neighbouring tokens: .*tonumber.*format_token"),
    ("32 bits", "a restore of the cluster: .*all 64 bits"),
    ("unpadded text", "a token with more digits: .*format_token"),
    ("token for each shard", "a split: shard 0/1 .* bucket 63 after shard 1/2 .*Keys.buckets"),
    ("one token", "a split: .*Keys.buckets"),
    ("unconditional commit", "a stale action: .* has replaced .*Barrier.token"),
    ("commit by doubles", "actions with neighbouring tokens: .*format_token"),
    ("commit only once", "a repeated action: .*must succeed"),
    ("commit by sequence", "an action after a restore of the cluster: .*sequence goes back"),
])
def test_a_broken_fence_fails_with_advice(bug, message):
    with pytest.raises(AssertionError, match=message):
        check_fence(**memory_fence(64, bug))


def test_a_fence_that_cannot_be_checked_is_refused():
    async def claim(keys, token):
        pass

    for change, message in [({"claim": claim}, "ordinary"), ({"commit": None}, "both"), ({"buckets": 0}, "total")]:
        with pytest.raises((TypeError, ValueError), match=message):
            check_fence(**memory_fence(4) | change)


def test_a_shard_has_the_buckets_of_its_keys():
    for keys in (weir.Keys(number, count) for count in (1, 2, 3, 4, 6, 12) for number in range(count)):
        for key in map(str, range(100)):
            assert (key in keys) == (weir.key_hash(key) % 12 in keys.buckets(12))


def test_buckets_that_shards_would_share_are_refused():
    for total in (64, 3, 0, -6):
        with pytest.raises(weir.WeirError, match=f"BUCKETS_MISMATCH: {total} buckets cannot be divided evenly among 6"):
            weir.Keys(1, 6).buckets(total)
    with pytest.raises(weir.WeirError, match="a named shard has no buckets"):
        weir.Keys().buckets(64)


def test_formatted_tokens_have_a_fixed_width():
    assert [weir.format_token(9), weir.format_token(2**63 - 1)] == ["00000000000000000009", "09223372036854775807"]
