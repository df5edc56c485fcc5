package shardstest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/shards"
)

// Fence connects [CheckFence] to the application's own store. The functions should call the code that its handler and its action use.
// Each value is a small number above all earlier ones, so it can be stored as a record, a version or an offset.
type Fence struct {
	// Buckets is the total that the application passes to [shards.Keys.Buckets]. Use 1 for named shards, or a group that is never resized.
	Buckets int
	// Claim does what a handler does at its start: it stores the token for all its keys, unless a higher one is there.
	Claim func(ctx context.Context, keys shards.Keys, token uint64) error
	// Write stores a value in one of the shard's buckets. It must fail if the token is stale.
	Write func(ctx context.Context, keys shards.Keys, token uint64, bucket, value int) error
	// Read returns the value that was last stored in a bucket. If Write stores it in several places, return the highest of them.
	Read func(ctx context.Context, bucket int) (int, error)

	// Commit stores a value as the result of a barrier's action, and Committed returns the last such value. The barrier has no arrivals.
	// Leave both nil if the group has no action.
	Commit    func(ctx context.Context, b shards.Barrier, value int) error
	Committed func(ctx context.Context) (int, error)
}

// CheckFence fails the test unless a store rejects stale writes and accepts current ones. It takes the functions through a stale owner,
// neighbouring tokens, a split, a merge, and stale and repeated actions. The store must be empty. No cluster is needed.
//
// It makes one call at a time, so it cannot show that the store compares the token and writes in one atomic step, which a fence also needs.
func CheckFence(t testing.TB, fence Fence) {
	t.Helper()
	if err := fence.check(t.Context()); err != nil {
		t.Fatalf("shardstest: %v", err)
	}
}

// The tokens are as large as real ones, but lower, so that a check which is run on the wrong store fences out no real worker.
// weir/_fence_check.py in the Python package makes the same calls.
const (
	oneGeneration = 1 << fsm.SequenceBits
	firstToken    = 14_000_000 * oneGeneration
	// longerToken is the first with 19 digits.
	longerToken = 1_000_000_000_000_000_000
)

const (
	adviceAccept = "the store must be empty at first, and must accept a token that equals the stored one"
	adviceFence  = "store the token in Claim unless a higher one is there, and make each write conditional on it"
	adviceDouble = "the tokens are probably compared as doubles, as by Lua's tonumber, which rounds neighbours to the same number; " +
		"compare the text of shards.FormatToken instead"
	adviceWidth = "compare all 64 bits of the tokens, or the text of shards.FormatToken, which has a fixed width"
	adviceKeys  = "store a token for each bucket of Keys.Buckets, and not one for each shard or for the whole store"
	adviceAct   = "store Barrier.Token with the result, and commit only if the stored token is not higher"
	adviceAgain = "an action is repeated after an error or a failover, so it must succeed if its result is already there"
	adviceOrder = "Barrier.Sequence goes back when the cluster is restored, so order the commits by Barrier.Token alone"
)

func (f Fence) check(ctx context.Context) error {
	switch {
	case f.Claim == nil, f.Write == nil, f.Read == nil:
		return errors.New("a Fence needs Claim, Write and Read")
	case (f.Commit == nil) != (f.Committed == nil):
		return errors.New("a Fence needs both Commit and Committed, or neither")
	case f.Buckets < 1:
		return errors.New("a Fence needs Buckets: the total for Keys.Buckets, or 1 if the group is never resized")
	}
	c := &fenceCheck{Fence: f}
	c.owners(ctx)
	if f.Buckets > 1 {
		c.resizes(ctx)
	}
	if f.Commit != nil {
		c.actions(ctx)
	}
	return c.err
}

// fenceCheck keeps the first failure, after which its steps do nothing.
type fenceCheck struct {
	Fence

	scenario, advice string
	value            int // the last one that was handed out
	err              error
}

type owner struct {
	keys  shards.Keys
	token uint64
}

func (o owner) String() string { return fmt.Sprintf("shard %s with token %d", o.keys, o.token) }

func wholeGroup(token uint64) owner { return owner{shards.Keys{Count: 1}, token} }

func (c *fenceCheck) owners(ctx context.Context) {
	for _, s := range []struct {
		scenario, advice string
		stale, current   uint64
	}{
		{"a stale owner", adviceFence, firstToken, firstToken + 1<<20},
		{"neighbouring tokens", adviceDouble, firstToken + 2<<20 + 1, firstToken + 2<<20 + 2},
		{"a restore of the cluster", adviceWidth, firstToken + 3<<20, firstToken + oneGeneration},
		{"a token with more digits", adviceWidth, longerToken - 1<<20, longerToken},
	} {
		c.scenario, c.advice = s.scenario, adviceAccept
		stale, current := wholeGroup(s.stale), wholeGroup(s.current)
		c.claim(ctx, stale)
		c.write(ctx, stale, 0)
		c.write(ctx, stale, 0)
		c.advice = s.advice
		c.takeOver(ctx, stale, current, 0)
	}
}

func (c *fenceCheck) resizes(ctx context.Context) {
	count := 2
	for c.Buckets%count != 0 {
		count++
	}
	parent, merged := wholeGroup(longerToken), wholeGroup(longerToken+3<<20)
	first := owner{shards.Keys{Number: 0, Count: count}, longerToken + 1<<20}
	last := owner{shards.Keys{Number: count - 1, Count: count}, longerToken + 2<<20}

	// The last shard has another name than its parent, and claims before a sibling that has a lower token.
	c.scenario, c.advice = "a split", adviceKeys
	c.takeOver(ctx, parent, last, c.Buckets-1)
	c.takeOver(ctx, parent, first, 0)
	c.write(ctx, last, c.Buckets-1)
	c.scenario = "a merge"
	c.takeOver(ctx, last, merged, c.Buckets-1)
	c.writeStale(ctx, first, merged, 0)
}

// takeOver checks that the claim alone shuts the stale owner out, and that the stale owner cannot claim the bucket back.
func (c *fenceCheck) takeOver(ctx context.Context, stale, current owner, bucket int) {
	c.write(ctx, stale, bucket)
	c.claim(ctx, current)
	c.checkKept(ctx, current, bucket)
	c.writeStale(ctx, stale, current, bucket)
	c.write(ctx, current, bucket)
	if c.err == nil {
		_ = c.Claim(ctx, stale.keys, stale.token) // it may fail or do nothing; the writes show whether it did harm
	}
	c.checkKept(ctx, stale, bucket)
	c.writeStale(ctx, stale, current, bucket)
	c.write(ctx, current, bucket)
}

// checkKept follows a write and a claim.
func (c *fenceCheck) checkKept(ctx context.Context, claimant owner, bucket int) {
	if stored := c.read(ctx, bucket); stored != c.value {
		c.advice = "a claim must change only the token, or each move loses the shard's progress"
		c.fail("the claim of %s has changed the value of bucket %d from %d to %d", claimant, bucket, c.value, stored)
	}
}

func (c *fenceCheck) claim(ctx context.Context, o owner) {
	if c.err != nil {
		return
	}
	if err := c.Claim(ctx, o.keys, o.token); err != nil {
		c.fail("%s is the newest owner, but its claim has failed: %v", o, err)
	}
}

func (c *fenceCheck) write(ctx context.Context, o owner, bucket int) {
	if c.err != nil {
		return
	}
	c.value++
	if err := c.Write(ctx, o.keys, o.token, bucket, c.value); err != nil {
		c.fail("%s owns bucket %d, but its write has failed: %v", o, bucket, err)
	} else if stored := c.read(ctx, bucket); stored != c.value {
		c.fail("%s has written %d to bucket %d, but Read returns %d", o, c.value, bucket, stored)
	}
}

func (c *fenceCheck) writeStale(ctx context.Context, stale, current owner, bucket int) {
	before := c.read(ctx, bucket)
	if c.err != nil {
		return
	}
	c.value++
	err := c.Write(ctx, stale.keys, stale.token, bucket, c.value)
	if c.read(ctx, bucket) != before {
		c.fail("%s has written to bucket %d after %s had claimed it", stale, bucket, current)
	} else if err == nil {
		c.advice = "return an error, or the handler continues as if its data were stored"
		c.fail("the store has ignored the stale write of %s, but Write has reported success", stale)
	}
}

func (c *fenceCheck) read(ctx context.Context, bucket int) int {
	return c.load("Read", func() (int, error) { return c.Read(ctx, bucket) })
}

func (c *fenceCheck) actions(ctx context.Context) {
	barrier := func(sequence, token uint64) shards.Barrier {
		return shards.Barrier{Name: "check-" + strconv.FormatUint(sequence, 10), Sequence: sequence, Token: firstToken + token}
	}
	c.scenario, c.advice = "a repeated action", adviceAgain
	c.value++
	c.commit(ctx, barrier(11, 0))
	c.commit(ctx, barrier(11, 0))
	c.commit(ctx, barrier(11, 1<<20))

	for _, s := range []struct {
		scenario, advice string
		stale, current   shards.Barrier
	}{
		{"a stale action", adviceAct, barrier(12, 2<<20), barrier(12, 3<<20)},
		{"the action of an earlier barrier", adviceAct, barrier(13, 4<<20), barrier(14, 5<<20)},
		{"actions with neighbouring tokens", adviceDouble, barrier(15, 6<<20+1), barrier(16, 6<<20+2)},
		{"an action after a restore of the cluster", adviceOrder, barrier(17, 7<<20), barrier(1, oneGeneration)},
	} {
		c.scenario, c.advice = s.scenario, s.advice
		c.value++
		c.commit(ctx, s.current)
		if c.err != nil {
			return
		}
		_ = c.Commit(ctx, s.stale, c.value+1) // Weir ignores the result of a stale action
		if c.committed(ctx) != c.value {
			c.fail("the action with token %d has replaced the result of the one with token %d", s.stale.Token, s.current.Token)
		}
		c.value++
	}
}

func (c *fenceCheck) commit(ctx context.Context, b shards.Barrier) {
	if c.err != nil {
		return
	}
	if err := c.Commit(ctx, b, c.value); err != nil {
		c.fail("the action with token %d is the newest, but its commit has failed: %v", b.Token, err)
	} else if stored := c.committed(ctx); stored != c.value {
		c.fail("the action with token %d has committed %d, but Committed returns %d", b.Token, c.value, stored)
	}
}

func (c *fenceCheck) committed(ctx context.Context) int {
	return c.load("Committed", func() (int, error) { return c.Committed(ctx) })
}

func (c *fenceCheck) load(name string, read func() (int, error)) int {
	if c.err != nil {
		return 0
	}
	value, err := read()
	if err != nil {
		c.err = fmt.Errorf("the fence cannot be checked, because %s has failed: %w", name, err)
	}
	return value
}

func (c *fenceCheck) fail(format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf("the fence fails with %s: %s; %s", c.scenario, fmt.Sprintf(format, args...), c.advice)
	}
}
