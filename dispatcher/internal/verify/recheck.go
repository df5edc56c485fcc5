package verify

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// A candidate is a key whose rows differed in the scan. Most candidates are only changes that had not reached the sink yet.
// A candidate counts as equal as soon as the sink has shown any value that the source has shown during the slice. Until
// then it goes through rounds:
//
//  1. Read the row and its xmin at the source.
//  2. Read the end of the source's WAL.
//  3. Wait until the sink has reached that position, and read the row in the same snapshot as the sink's position.
//  4. Wait until queries at the source see every commit that the sink may have.
//
// If step 1 of the next round finds the same xmin, the row did not change during the round. The sink had then applied all
// of its changes, and lag does not explain the difference.
//
// A row that the application updates all the time never keeps its xmin for a whole round. From the second round on, both
// ends are therefore also read continuously for a while, until the sink shows one of the versions that the source went
// through. A candidate that is still open after maxRounds is reported as undecided.
const (
	// proofRounds is the number of consecutive rounds with the same xmin that prove a difference. One would be enough,
	// except that the MySQL sink can empty a table for a new copy before it records the gap, and a round could fall in
	// between. A second round cannot, because the sink's position advances only after the gap is recorded.
	proofRounds = 2
	// absenceRounds replaces proofRounds for a row that the source lacks. Such a row has no xmin, so it may have been
	// inserted and deleted again between two reads. It is reported wrongly only if that happens in each of these rounds,
	// with the sink always read while it has the row.
	absenceRounds = 4
	maxRounds     = 10

	// Each round reads continuously for watchStep longer than the one before, provided that there are at most maxWatched
	// candidates.
	watchStep  = 25 * time.Millisecond
	maxWatched = keysPerLookUp
)

// candidate is a key whose rows differed when they were first read.
type candidate struct {
	// extra is set for a key that the scan found only at the sink. Only the row's existence is compared then: if the source
	// has the row after all, the scan compares its values with another page.
	extra bool
	// atSource and atSink hold the digests that have been seen, with zero for no row.
	atSource, atSink []uint64
	// original is the source's row as last seen. since is the first round that began with it.
	original row
	since    int
	missing  bool // when the sink was last read
}

// observe records a digest at one end, and reports whether the other end has shown it too.
func (c *candidate) observe(digest uint64, own *[]uint64, other []uint64) bool {
	if c.extra {
		digest = min(digest, 1)
	}
	if !slices.Contains(*own, digest) {
		*own = append(*own, digest)
	}
	return slices.Contains(other, digest)
}

func (c *candidate) isProven(round int) bool {
	if c.original.digest == 0 {
		return round-c.since >= absenceRounds
	}
	return round-c.since >= proofRounds
}

func (c *candidate) kind() Kind {
	switch {
	case c.original.digest == 0:
		return Extra
	case c.missing:
		return Missing
	default:
		return Changed
	}
}

func (c *comparison) addCandidates(originals []row, stored map[key]row) {
	for _, r := range originals {
		if digest := stored[r.key].digest; digest != r.digest {
			c.candidates[r.key] = &candidate{atSource: []uint64{r.digest}, atSink: []uint64{digest}}
		}
	}
}

func (c *comparison) addExtraCandidate(k key) {
	if c.candidates[k] == nil {
		c.candidates[k] = &candidate{extra: true, atSource: []uint64{0}, atSink: []uint64{1}}
	}
}

// rechecker decides a slice's candidates. The source and the sink are read concurrently.
type rechecker struct {
	*comparison
	mu sync.Mutex // guards the candidates
}

func (c *comparison) recheck(ctx context.Context) error {
	s := &rechecker{comparison: c}
	for round := 0; len(c.candidates) > 0; round++ {
		if err := c.atSource(ctx, func(conn Conn) error { return s.readSource(ctx, conn, round) }); err != nil {
			return err
		}
		s.report(func(k *candidate) (Kind, bool) { return k.kind(), k.isProven(round) })
		if len(c.candidates) == 0 || round == maxRounds {
			break
		}
		err := s.awaitSink(ctx, round)
		if o, ok := errors.AsType[*ObstacleError](err); ok && o.Reason == ReasonBehind && c.Patience == 0 {
			break // the other rows of a paused changefeed can still be compared
		}
		if err != nil {
			return err
		}
	}
	s.report(func(*candidate) (Kind, bool) { return Undecided, true })
	return nil
}

// report moves the candidates that are decided to the result.
func (s *rechecker) report(decide func(*candidate) (Kind, bool)) {
	for _, k := range s.undecided() {
		if kind, decided := decide(s.candidates[k]); decided {
			s.result.Differences = append(s.result.Differences, Difference{Kind: kind, Key: k.values(), Bytes: s.candidates[k].original.bytes})
			delete(s.candidates, k)
		}
	}
}

// undecided returns the candidates' keys. A key begins with its length, so sorting puts positive integers in numeric order.
func (s *rechecker) undecided() []key {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.candidates))
}

// readSource reads the candidates' rows at the source, and removes those whose value the sink has shown. For a row that has
// changed, the count of rounds starts again at round.
func (s *rechecker) readSource(ctx context.Context, conn Conn, round int) error {
	found, err := s.sourceEnd.lookUp(ctx, conn, s.undecided())
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.candidates, func(k key, c *candidate) bool {
		if now := found[k]; now != c.original {
			c.original, c.since = now, round
		}
		return c.observe(c.original.digest, &c.atSource, c.atSink)
	})
	return nil
}

func (s *rechecker) readSink(ctx context.Context) error {
	found, err := s.sinkEnd.lookUp(ctx, s.sink, s.undecided())
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.candidates, func(k key, c *candidate) bool {
		c.missing = found[k].digest == 0
		return c.observe(found[k].digest, &c.atSink, c.atSource)
	})
	return nil
}

// awaitSink does steps 2 to 4 of a round.
func (s *rechecker) awaitSink(ctx context.Context, round int) error {
	at, err := s.source.Position(ctx)
	if err != nil {
		return err
	}
	var window time.Duration
	if len(s.candidates) <= maxWatched && s.Patience > 0 {
		window = time.Duration(round) * watchStep
	}
	var watching sync.WaitGroup
	var watchErr error
	if window > 0 {
		watching.Go(func() { watchErr = s.watchSource(ctx, round, window) })
	}
	err = s.watchSink(ctx, at, window)
	watching.Wait()
	err = errors.Join(err, watchErr)
	if err != nil || len(s.candidates) == 0 {
		return err
	}
	// The sink can have a commit before queries at the source see it. The next round would then find the old xmin, and take
	// the sink's newer value for a difference. If that cannot be ruled out, this round does not count.
	visible, err := s.source.AwaitCommits(ctx, s.Table)
	if !visible {
		for _, c := range s.candidates {
			c.since = round + 1
		}
	}
	return err
}

func (s *rechecker) watchSource(ctx context.Context, round int, window time.Duration) error {
	return s.atSource(ctx, func(conn Conn) error {
		for endAt := clock.Wall().Add(window); clock.Wall().Before(endAt) && len(s.undecided()) > 0; {
			if err := s.readSource(ctx, conn, round+1); err != nil {
				return err
			}
		}
		return nil
	})
}

// watchSink waits until the sink has reached the position, reads the candidates, and goes on reading them for the length of
// the window. However far the sink lags, that is the time in which it goes through the versions that watchSource has seen.
func (s *rechecker) watchSink(ctx context.Context, at fsm.Position, window time.Duration) error {
	err := s.poll(ctx, func(state State) (bool, error) {
		if !state.Has(at) && len(s.undecided()) > maxWatched && s.Patience > 0 {
			return false, nil
		}
		err := s.readSink(ctx)
		return state.Has(at) || len(s.undecided()) == 0, err
	})
	for endAt := clock.Wall().Add(window); err == nil && clock.Wall().Before(endAt) && len(s.undecided()) > 0; {
		err = s.atSink(ctx, func(State) error { return s.readSink(ctx) })
	}
	return err
}
