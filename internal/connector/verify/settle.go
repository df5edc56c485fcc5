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

// A candidate is equal as soon as the sink has shown any value that the source has shown during the slice. Otherwise it goes
// through rounds. Each reads the row and its xmin at the source, takes the source's position, waits until the sink has that
// position, and reads the row in the same snapshot of the sink. If the next round finds the same xmin, then no change of the row
// was on its way, and lag does not explain the difference.
//
// A row that the application updates all the time never keeps its xmin for a round. So from the second round on, both ends are
// read continuously for a while, until the sink shows one of the versions that the source went through.
const (
	// proofRounds is how many rounds in a row prove a difference. One would do, except that MySQL empties a table for a new copy
	// before it records the gap. The sink's position passes that barrier only afterwards.
	proofRounds = 2
	// absenceRounds applies to a row that the source lacks. It has no xmin, so it could have been inserted and deleted between two
	// reads. To be reported wrongly, it would have to be absent at every read of the source and present at every read of the sink.
	absenceRounds = 4
	maxRounds     = 10

	// watchStep is how much longer each round reads continuously than the one before. maxWatched bounds the keys that are read so.
	watchStep  = 25 * time.Millisecond
	maxWatched = keysPerLookUp
)

// candidate is a key whose rows differed when they were first read.
type candidate struct {
	// extra is set for a key that only the sink had. If the source has it after all, its values belong to another page.
	extra bool
	// atSource and atSink hold the digests that have been seen, with zero for no row.
	atSource, atSink []uint64
	// original is the source's row as last seen. since is the first round that began with it.
	original row
	since    int
	missing  bool // when the sink was last read
}

// see records a digest at one end, and reports whether the other end has shown it too.
func (c *candidate) see(digest uint64, own *[]uint64, other []uint64) bool {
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

func (c *comparison) suspectRows(originals []row, stored map[key]row) {
	for _, r := range originals {
		if digest := stored[r.key].digest; digest != r.digest {
			c.candidates[r.key] = &candidate{atSource: []uint64{r.digest}, atSink: []uint64{digest}}
		}
	}
}

func (c *comparison) suspectExtra(k key) {
	if c.candidates[k] == nil {
		c.candidates[k] = &candidate{extra: true, atSource: []uint64{0}, atSink: []uint64{1}}
	}
}

// settlement decides a slice's candidates. The source and the sink are read concurrently.
type settlement struct {
	*comparison
	mu sync.Mutex // guards the candidates
}

func (c *comparison) settle(ctx context.Context) error {
	s := &settlement{comparison: c}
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
func (s *settlement) report(decide func(*candidate) (Kind, bool)) {
	for _, k := range s.open() {
		if kind, decided := decide(s.candidates[k]); decided {
			s.result.Differences = append(s.result.Differences, Difference{Kind: kind, Key: k.values(), Bytes: s.candidates[k].original.bytes})
			delete(s.candidates, k)
		}
	}
}

// open returns the undecided keys. Their length comes first, so that positive integers are in numeric order.
func (s *settlement) open() []key {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.candidates))
}

// readSource reads the candidates' rows. round is the first that can begin with what it finds.
func (s *settlement) readSource(ctx context.Context, conn Conn, round int) error {
	found, err := s.sourceEnd.lookUp(ctx, conn, s.open())
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.candidates, func(k key, c *candidate) bool {
		if now := found[k]; now != c.original {
			c.original, c.since = now, round
		}
		return c.see(c.original.digest, &c.atSource, c.atSink)
	})
	return nil
}

func (s *settlement) readSink(ctx context.Context) error {
	found, err := s.sinkEnd.lookUp(ctx, s.sink, s.open())
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.candidates, func(k key, c *candidate) bool {
		c.missing = found[k].digest == 0
		return c.see(found[k].digest, &c.atSink, c.atSource)
	})
	return nil
}

// awaitSink completes a round.
func (s *settlement) awaitSink(ctx context.Context, round int) error {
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
	// The sink can have a commit before queries at the source see it. The next round must not miss that change.
	visible, err := s.source.AwaitCommits(ctx, s.Table)
	if !visible {
		for _, c := range s.candidates {
			c.since = round + 1
		}
	}
	return err
}

func (s *settlement) watchSource(ctx context.Context, round int, window time.Duration) error {
	return s.atSource(ctx, func(conn Conn) error {
		for endAt := clock.Wall().Add(window); clock.Wall().Before(endAt) && len(s.open()) > 0; {
			if err := s.readSource(ctx, conn, round+1); err != nil {
				return err
			}
		}
		return nil
	})
}

// watchSink reads the candidates once the sink has the position, and again and again for the length of the window. That is when
// the sink goes through the versions that watchSource has seen, however far it lags.
func (s *settlement) watchSink(ctx context.Context, at fsm.Position, window time.Duration) error {
	err := s.poll(ctx, func(state State) (bool, error) {
		if !state.Has(at) && len(s.open()) > maxWatched && s.Patience > 0 {
			return false, nil
		}
		err := s.readSink(ctx)
		return state.Has(at) || len(s.open()) == 0, err
	})
	for endAt := clock.Wall().Add(window); err == nil && clock.Wall().Before(endAt) && len(s.open()) > 0; {
		err = s.atSink(ctx, func(State) error { return s.readSink(ctx) })
	}
	return err
}
