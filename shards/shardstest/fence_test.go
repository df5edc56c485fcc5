package shardstest

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
)

var errStale = errors.New("stale")

// memoryFence is a correct fence, except for the named bug.
func memoryFence(buckets int, bug string) Fence {
	tokens, values := map[int]uint64{}, map[int]int{}
	var head shards.Barrier
	var result int
	lower := func(a, b uint64) bool {
		switch bug {
		case "doubles":
			return float64(a) < float64(b)
		case "32 bits":
			return uint32(a) < uint32(b)
		case "unpadded text":
			return strconv.FormatUint(a, 10) < strconv.FormatUint(b, 10)
		}
		return shards.FormatToken(a) < shards.FormatToken(b)
	}
	slot := func(keys shards.Keys, bucket int) int {
		switch bug {
		case "token for each shard":
			return keys.Number
		case "one token":
			return 0
		}
		return bucket
	}
	return Fence{
		Buckets: buckets,
		Claim: func(_ context.Context, keys shards.Keys, token uint64) error {
			owned, err := keys.Buckets(buckets)
			for _, bucket := range owned {
				if lower(token, tokens[slot(keys, bucket)]) && bug != "unconditional claim" {
					return errStale
				}
				if bug == "claim erases" {
					delete(values, bucket)
				}
				if bug != "no claim" {
					tokens[slot(keys, bucket)] = token
				}
			}
			return err
		},
		Write: func(_ context.Context, keys shards.Keys, token uint64, bucket, value int) error {
			stale := lower(token, tokens[slot(keys, bucket)])
			if !stale || bug == "write before the check" {
				values[bucket] = value
			}
			if stale && bug != "silent rejection" {
				return errStale
			}
			return nil
		},
		Read: func(_ context.Context, bucket int) (int, error) { return values[bucket], nil },
		Commit: func(_ context.Context, b shards.Barrier, value int) error {
			stale, special := map[string]bool{
				"unconditional commit": false,
				"commit by doubles":    float64(b.Token) < float64(head.Token),
				"commit only once":     b.Token <= head.Token,
				"commit by sequence":   b.Sequence < head.Sequence || b.Sequence == head.Sequence && b.Token < head.Token,
			}[bug]
			if stale || !special && b.Token < head.Token {
				return errStale
			}
			head, result = b, value
			return nil
		},
		Committed: func(context.Context) (int, error) { return result, nil },
	}
}

func TestCorrectFencesPass(t *testing.T) {
	for _, buckets := range []int{1, 2, 7, 15, 64} {
		CheckFence(t, memoryFence(buckets, ""))
	}
	withoutResizes := memoryFence(1, "token for each shard")
	withoutResizes.Commit, withoutResizes.Committed = nil, nil
	CheckFence(t, withoutResizes)
}

func TestBrokenFencesFailWithAdvice(t *testing.T) {
	for bug, want := range map[string]string{
		"no claim":               "a stale owner: .* has written to bucket 0 after .*; store the token in Claim",
		"unconditional claim":    "a stale owner: .* has written to bucket 0 after .*unless a higher one",
		"write before the check": "a stale owner: .* has written to bucket 0 after",
		"silent rejection":       "a stale owner: .* reported success; return an error",
		"claim erases":           "a stale owner: the claim of .* from 3 to 0; a claim must change only the token",
		"doubles":                "neighbouring tokens: .*tonumber.*FormatToken",
		"32 bits":                "a restore of the cluster: .*all 64 bits",
		"unpadded text":          "a token with more digits: .*FormatToken",
		"token for each shard":   "a split: shard 0/1 .* bucket 63 after shard 1/2 .*Keys.Buckets",
		"one token":              "a split: .*Keys.Buckets",
		"unconditional commit":   "a stale action: .* has replaced .*Barrier.Token",
		"commit by doubles":      "actions with neighbouring tokens: .*FormatToken",
		"commit only once":       "a repeated action: .*must succeed",
		"commit by sequence":     "an action after a restore of the cluster: .*Sequence goes back",
	} {
		t.Run(bug, func(t *testing.T) {
			err := memoryFence(64, bug).check(t.Context())
			require.Error(t, err)
			require.Regexp(t, want, err.Error())
		})
	}
}

func TestAFenceThatCannotBeCheckedFails(t *testing.T) {
	for want, change := range map[string]func(*Fence){
		"needs Claim, Write and Read": func(f *Fence) { f.Read = nil },
		"needs both Commit":           func(f *Fence) { f.Committed = nil },
		"needs Buckets":               func(f *Fence) { f.Buckets = 0 },
		"Read has failed":             func(f *Fence) { f.Read = func(context.Context, int) (int, error) { return 0, errors.ErrUnsupported } },
		"must be empty":               func(f *Fence) { CheckFence(t, *f) },
	} {
		fence := memoryFence(4, "")
		change(&fence)
		require.ErrorContains(t, fence.check(t.Context()), want)
	}
}
