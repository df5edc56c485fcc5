package verify

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// Request describes one slice of a table's comparison.
type Request struct {
	Table fsm.TableRef
	// Cursor is from the previous slice's result, and empty for the first.
	Cursor []byte
	// ScanFor is the time after which the slice reads no further page.
	ScanFor time.Duration
	// Patience is how long the slice may wait for the sink to catch up. It is zero if the changefeed is not running.
	Patience time.Duration
}

// Kind says how a row differs. It has the numbers of weir.v1.DifferenceKind.
type Kind uint8

// The kinds of differences. A Missing row is only at the source, and an Extra row only at the sink. An Undecided row
// differed whenever it was read, but lag may explain that.
const (
	Missing Kind = iota + 1
	Extra
	Changed
	Undecided
)

// Difference is a row that is not known to be equal.
type Difference struct {
	Kind Kind
	// Key has the text of each of the result's KeyColumns.
	Key []string
	// Bytes is the size of the row at the source.
	Bytes int
}

// Result is the outcome of a slice.
type Result struct {
	// Cursor is empty after the last slice.
	Cursor []byte
	// Restarted means that the table's key has changed and the scan has begun again, so the caller must discard the results
	// of earlier slices. RecountsExtra means that later slices will report all extra rows, so the caller must discard those
	// that it has so far.
	Restarted, RecountsExtra bool
	// Rows counts the source's rows that the slice compared.
	Rows, EstimatedRows uint64
	KeyColumns          []string
	Differences         []Difference
	// Mismatch, if set, says why the replica's definition cannot hold the source's rows.
	Mismatch string
}

// comparison is the state of one slice. It ends with an obstacle if the table is altered at either end.
type comparison struct {
	Request
	source Source
	sink   Sink

	sourceEnd, sinkEnd *end
	deadline           time.Time
	candidates         map[key]*candidate
	result             Result
}

// Compare compares the next slice of a table. It returns an *[ObstacleError] if the table cannot be compared at present.
func Compare(ctx context.Context, source Source, sink Sink, req Request) (*Result, error) {
	c := &comparison{Request: req, source: source, sink: sink, candidates: map[key]*candidate{}, deadline: clock.Wall().Add(req.Patience)}
	// The sink comes first, because it knows whether the table is skipped, and why.
	var replica *Layout
	err := inSnapshot(ctx, sink, c.Table, func(layout *Layout, _ State) error {
		replica = layout
		return nil
	})
	if err != nil {
		return nil, err
	}
	original, err := c.describeSource(ctx)
	if err != nil {
		return nil, err
	}
	c.result.KeyColumns, c.result.EstimatedRows = original.Key, original.estimatedRows
	if mismatch := c.pair(original, replica); mismatch != "" {
		return &c.result, c.confirmMismatch(ctx, mismatch)
	}
	if err := c.scan(ctx); err != nil {
		return nil, err
	}
	return &c.result, c.recheck(ctx)
}

func (c *comparison) describeSource(ctx context.Context) (layout *Layout, err error) {
	err = c.source.Session(ctx, func(conn Conn) error {
		exists, err := lock(ctx, conn, c.Table, "READ COMMITTED", "source")
		if exists {
			layout, err = describe(ctx, conn, c.Table)
		}
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case layout == nil: // the changefeed may have yet to reach a DROP or a RENAME
		return nil, &ObstacleError{Reason: ReasonNoTable, Detail: "the source has no table of this name", Temporary: true}
	case len(layout.Key) == 0:
		return nil, &ObstacleError{Reason: ReasonNoKey, Detail: "the table has no primary key at the source", Temporary: true}
	default:
		return layout, nil
	}
}

// pair matches the source's columns with the replica's, and sets up both ends. It returns why the replica cannot hold the
// source's rows, or "". Columns that only the sink has are the user's, and are ignored.
func (c *comparison) pair(original, replica *Layout) (mismatch string) {
	seed, product := maphash.MakeSeed(), c.sink.Product()
	from := &end{product: PostgreSQL, layout: original, columns: original.Columns, seed: seed}
	from.forms = slices.Repeat([]form{formVerbatim}, len(from.columns))
	for i := range original.Key {
		from.order = append(from.order, i)
	}
	to := &end{product: product, atSink: true, layout: replica, forms: from.forms, seed: seed}
	c.sourceEnd, c.sinkEnd = from, to
	if replica == nil {
		return "the sink has no such table"
	}
	for i := range original.Columns {
		stored := replica.column(original.Columns[i].Name, product)
		if stored == nil {
			return fmt.Sprintf("the sink's table lacks the column %q", original.Columns[i].Name)
		}
		to.columns = append(to.columns, *stored)
		to.forms[i] = formOf(&original.Columns[i], stored, product)
	}
	for _, name := range replica.Key {
		to.order = append(to.order, slices.IndexFunc(to.columns[:len(original.Key)], func(c Column) bool { return c.Name == name }))
	}
	if len(to.order) != len(from.order) || slices.Contains(to.order, -1) {
		return fmt.Sprintf("the primary key is (%s) at the source, but (%s) at the sink",
			strings.Join(original.Key, ", "), strings.Join(replica.Key, ", "))
	}
	return ""
}

// confirmMismatch reports a mismatch only if it is still there when the sink has caught up with the source's definition.
func (c *comparison) confirmMismatch(ctx context.Context, mismatch string) error {
	if c.sinkEnd.layout == nil { // a table that joined without a copy gets its replica with its first row
		var rows []row
		err := c.atSource(ctx, func(conn Conn) (err error) {
			rows, err = c.sourceEnd.keysOnly().readRange(ctx, conn, "", "", 1)
			return err
		})
		if err != nil || len(rows) == 0 {
			return err
		}
	}
	// Wait twice. MySQL applies a barrier in several transactions, so the first wait alone could find the sink in the
	// middle of one. poll fails if the replica's layout changes meanwhile.
	for range 2 {
		at, err := c.source.Position(ctx)
		if err == nil {
			err = c.poll(ctx, func(state State) (bool, error) { return state.Has(at), nil })
		}
		if err != nil {
			return err
		}
	}
	c.result.Mismatch = mismatch
	return c.atSource(ctx, func(Conn) error { return nil })
}

// atSource runs fn with the source's table locked, and fails if the table was altered since the start of the slice. The
// transaction is READ COMMITTED, so each query sees the newest rows.
func (c *comparison) atSource(ctx context.Context, fn func(Conn) error) error {
	return c.source.Session(ctx, func(conn Conn) error {
		var now *Layout
		exists, err := lock(ctx, conn, c.Table, "READ COMMITTED", "source")
		if exists {
			now, _, err = identify(ctx, conn, c.Table)
		}
		if err != nil {
			return err
		}
		if now == nil || now.version != c.sourceEnd.layout.version {
			return altered("source")
		}
		// Replicas hold regclass values as they print under this path. All later queries qualify every name.
		if err := conn.Exec(ctx, "SET LOCAL search_path = pg_catalog, public, pg_temp"); err != nil {
			return err
		}
		return fn(conn)
	})
}

// atSink runs fn in a snapshot of the sink. It fails if the replica has a gap, or was altered since the start of the slice.
func (c *comparison) atSink(ctx context.Context, fn func(State) error) error {
	return inSnapshot(ctx, c.sink, c.Table, func(layout *Layout, state State) error {
		if !layout.equal(c.sinkEnd.layout) {
			return altered("sink")
		}
		return fn(state)
	})
}

// The pause between two polls of the sink starts at minPause, and grows by that much each time.
const minPause, maxPause = 2 * time.Millisecond, 100 * time.Millisecond

// poll repeats fn in new snapshots of the sink until fn is done or the slice's deadline has passed.
func (c *comparison) poll(ctx context.Context, fn func(State) (done bool, err error)) error {
	for pause := minPause; ; pause = min(pause+minPause, maxPause) {
		var done bool
		err := c.atSink(ctx, func(state State) (err error) {
			done, err = fn(state)
			return err
		})
		if done || err != nil {
			return err
		}
		if !clock.Wall().Before(c.deadline) {
			return c.behind()
		}
		if err := clock.Sleep(ctx, clock.SystemTimers{}, pause); err != nil {
			return err
		}
	}
}

func (c *comparison) behind() *ObstacleError {
	if c.Patience == 0 {
		return &ObstacleError{Reason: ReasonBehind, Detail: "the table differs, but lag may explain that, because the changefeed is not running"}
	}
	return &ObstacleError{Reason: ReasonBehind, Detail: fmt.Sprintf("the sink has not caught up with the source within %v", c.Patience)}
}
