package sinktest

import (
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Seed returns and logs the seed for a randomized test. The SEED environment variable overrides it.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if s := os.Getenv("SEED"); s != "" {
		var err error
		seed, err = strconv.ParseUint(s, 10, 64)
		require.NoError(t, err)
	}
	t.Logf("seed %d; rerun in this package: SEED=%d go test . -run '%s'", seed, seed, t.Name())
	return seed
}

// tokensNeverDecrease races two uncoordinated owners over overlapping spans. For each key, the ledger's tokens must never
// decrease.
func tokensNeverDecrease(t *testing.T, p *Fixture) {
	seed := Seed(t)
	spans := []fsm.Span{fsm.WholeTable(), Between(0, 50), Between(50, 0), Between(20, 70)}
	var ticks int64
	var clock sync.Mutex
	hooks := Hooks{Clock: func() int64 {
		clock.Lock()
		defer clock.Unlock()
		ticks++
		return ticks
	}}
	sinks := []dispatcher.Sink{p.Sink(t, hooks), p.Sink(t, hooks)}
	var accepted, rejected [2]int
	random := [2]*rand.Rand{rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))}
	own := func(owner, round int, span fsm.Span) {
		w, err := sinks[owner].Open(background(), p.Spec(Target{Span: span, Ledger: true, Session: strconv.Itoa(owner)}))
		if err != nil {
			t.Error(err)
			return
		}
		// In each round the second owner has the higher epoch, but the rounds are not synchronized.
		token := dispatcher.Token{Epoch: fsm.Epoch(2*round + owner), Claim: 1}
		_, err = w.Claim(background(), token, fsm.Position{}, Always)
		for n := 0; err == nil && n < 1+random[owner].IntN(6); n++ {
			id := 1 + random[owner].IntN(100)
			for !span.Contains(Key(ID(id))) {
				id = 1 + random[owner].IntN(100)
			}
			err = w.Write(background(), dispatcher.Batch{
				Changes: []dispatcher.Change{Put(id, token.String())}, Resume: At(1000 + 10*uint64(token.Epoch) + uint64(n)),
			}, Always)
			if err == nil {
				accepted[owner]++
			}
		}
		var fenced *dispatcher.FencedError
		switch {
		case errors.As(err, &fenced):
			rejected[owner]++
		case err != nil && !strings.Contains(err.Error(), "would go back"):
			t.Error(err)
		}
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	}
	// One owner can stay ahead for the whole race, so the first owner writes once before it and is stale once after it.
	own(0, 1, fsm.WholeTable())
	var all sync.WaitGroup
	for owner := range 2 {
		all.Go(func() {
			for round := 2; round <= 25; round++ {
				own(owner, round, spans[random[owner].IntN(len(spans))])
			}
		})
	}
	all.Wait()
	own(0, 1, fsm.WholeTable())
	t.Logf("accepted %v, rejected %v", accepted, rejected)
	require.Positive(t, accepted[0]*accepted[1], "both owners wrote")
	require.Positive(t, rejected[0]+rejected[1], "stale owners were fenced")
	checkLedger(t, p, accepted[0]+accepted[1])
}

// checkLedger checks that the ledger's epochs never decrease for any key.
func checkLedger(t *testing.T, p *Fixture, lines int) {
	t.Helper()
	newest := make(map[int]int)
	entries := p.Query(t, "SELECT epoch, "+p.Hex("start_key")+", coalesce("+p.Hex("end_key")+", '') FROM weir_ledger ORDER BY id")
	require.Len(t, entries, lines)
	for _, entry := range entries {
		f := strings.Split(strings.ToLower(entry), "|")
		epoch, err := strconv.Atoi(f[0])
		require.NoError(t, err)
		for _, id := range []int{1, 19, 20, 49, 50, 69, 70, 100} {
			k := hex.EncodeToString([]byte(Key(ID(id))))
			if f[1] <= k && (f[2] == "" || k < f[2]) {
				require.GreaterOrEqual(t, epoch, newest[id], "key %d in %s", id, entry)
				newest[id] = epoch
			}
		}
	}
}
