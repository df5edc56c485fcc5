//go:build full

package sqltoken

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/testflag"
)

// Workers race to claim random ranges of raceKeys, and keep writing with stale tokens.
const (
	raceKeys    = "abcdefgh"
	raceWorkers = 6
	raceSteps   = 100
)

// claim is a claim that was accepted.
type claim struct {
	token    Token
	from, to int // keys
	resume   uint64
}

// TestRaceOfClaimsAndWrites checks each accepted claim's resume position against an oracle computed from the committed
// writes. A mismatch reveals a stale write after the claim, or a write that the claim did not wait for.
func TestRaceOfClaimsAndWrites(t *testing.T) {
	eachProduct(t, func(t *testing.T, p product) {
		seed := testflag.Seed()
		t.Logf("again: go test -tags full ./fence/sqltoken -run 'TestRaceOfClaimsAndWrites/%s' -seed %d", p.name, seed)
		d := p.database(t)
		_, err := d.db.ExecContext(t.Context(), "CREATE TABLE journal (epoch BIGINT, pos BIGINT)")
		require.NoError(t, err)
		claimed(t, d.guard("", ""), 1, Position{TS: 1})

		race := race{d: d, claims: []claim{{token: Token{1, 1}, to: len(raceKeys), resume: 1}}}
		race.clock.Store(1)
		var workers sync.WaitGroup
		for w := range raceWorkers {
			workers.Go(func() { race.work(rand.New(rand.NewPCG(seed, uint64(w)))) })
		}
		workers.Wait()
		require.NoError(t, errors.Join(race.failed...))
		race.check(t)
	})
}

type race struct {
	d     *database
	clock atomic.Uint64 // source of epochs and positions

	mu      sync.Mutex
	claims  []claim
	refused int
	failed  []error
}

func (r *race) work(random *rand.Rand) {
	var guards []*Guard
	for range raceSteps {
		if len(guards) == 0 || random.IntN(5) == 0 {
			from := random.IntN(len(raceKeys))
			to := from + 1 + random.IntN(len(raceKeys)-from)
			if g := r.claim(from, to); g != nil {
				guards = append(guards, g)
			}
			continue
		}
		at := len(guards) - 1 // the newest one is the least stale
		if random.IntN(3) == 0 {
			at = random.IntN(len(guards))
		}
		r.write(guards[at])
	}
}

// keyRange returns the range of the keys from..to-1. The first and last ranges are unbounded.
func keyRange(from, to int) (span Range) {
	if from > 0 {
		span.Start = raceKeys[from : from+1]
	}
	if to < len(raceKeys) {
		span.End = raceKeys[to : to+1]
	}
	return span
}

func (r *race) claim(from, to int) *Guard {
	cfg := r.d.config()
	cfg.Range, cfg.OnRefused, cfg.Lease = keyRange(from, to), nil, 0
	g, err := New(cfg)
	if err != nil {
		panic(err)
	}
	token := Token{Epoch: r.clock.Add(1), Claim: 1}
	resume, err := g.Claim(context.Background(), token, Position{}, always)
	if r.accepted(err) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.claims = append(r.claims, claim{token: token, from: from, to: to, resume: resume.TS})
		return g
	}
	return nil
}

func (r *race) write(g *Guard) {
	r.accepted(g.Guarded(context.Background(), always, func(ctx context.Context, tx Tx) (Effect, error) {
		at := r.clock.Add(1)
		_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO journal VALUES (%d, %d)", g.Token().Epoch, at))
		return Effect{Resume: &Position{TS: at}}, err
	}))
}

func (r *race) accepted(err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, stale := errors.AsType[*StaleError](err); stale {
		r.refused++
	} else if err != nil {
		r.failed = append(r.failed, err)
	}
	return err == nil
}

// check computes what each claim must have returned.
func (r *race) check(t *testing.T) {
	reached := make(map[uint64]uint64) // by epoch
	rows, err := r.d.db.QueryContext(t.Context(), "SELECT epoch, max(pos) FROM journal GROUP BY epoch")
	require.NoError(t, err)
	for rows.Next() {
		var epoch, at uint64
		require.NoError(t, rows.Scan(&epoch, &at))
		reached[epoch] = at
	}
	require.NoError(t, rows.Err())
	require.NoError(t, rows.Close())

	slices.SortFunc(r.claims, func(a, b claim) int { return a.token.Compare(b.token) })
	overtaken := 0
	owner := make([]claim, len(raceKeys))
	for i, c := range r.claims {
		if i > 0 {
			want := ^uint64(0)
			for _, before := range owner[c.from:c.to] {
				want = min(want, max(before.resume, reached[before.token.Epoch]))
			}
			require.Equal(t, want, c.resume, "claim %s of keys %d to %d", c.token, c.from, c.to)
			if want > 1 {
				overtaken++
			}
		}
		for key := c.from; key < c.to; key++ {
			owner[key] = c
		}
	}
	t.Logf("%d claims, %d of them of ranges that had been written, %d epochs wrote, %d stale claims and writes refused",
		len(r.claims), overtaken, len(reached), r.refused)
	require.Greater(t, overtaken, 10, "the race exercised nothing")
	require.Greater(t, r.refused, 10, "the race exercised nothing")
}
