package wal2json

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// Config is what the source needs from outside.
type Config struct {
	// Poll starts a ticker that says when to look at a followed file again, and returns its channel and what stops it.
	// Required for URIs with follow=true only.
	Poll func() (ticks <-chan time.Time, stop func())
}

// Source opens readers of wal2json files. It implements [dispatcher.Source] and is safe for concurrent use.
type Source struct {
	cfg   Config
	books books
}

var _ dispatcher.Source = (*Source)(nil)

// New returns a source.
func New(cfg Config) (*Source, error) {
	return &Source{cfg: cfg, books: books{of: map[string]*book{}}}, nil
}

// Open starts reading at spec.Start; see [dispatcher.Source]. A file that cannot be opened is an ordinary error, since
// it may be there on another node, or later.
func (s *Source) Open(ctx context.Context, spec dispatcher.SourceSpec) (dispatcher.Reader, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	loc, err := parseURI(spec.URI)
	if err != nil {
		return nil, err
	}
	if loc.follow && s.cfg.Poll == nil {
		return nil, errors.New("wal2json: a followed file needs Config.Poll")
	}
	g, err := openLog(loc, spec.Start, &s.books)
	if err != nil {
		return nil, err
	}
	made := changelog.NewAssembler(spec, g)
	g.wants = made.Wants
	return &reader{log: g, made: made, poll: s.cfg.Poll, table: spec.Table.Ref(), seen: spec.Trigger}, nil
}

// linesPerLook is how many lines are read between two looks at the context.
const linesPerLook = 256

// reader delivers one span, or the events of all tables; see [dispatcher.Reader].
type reader struct {
	log  *log
	made *changelog.Assembler
	poll func() (<-chan time.Time, func())

	ticks    <-chan time.Time
	stopPoll func()
	stopped  error // why reading ended for good

	table   fsm.TableRef
	seen    bool // the log mentions the table
	missing atomic.Bool
}

// Next returns the next transaction; see [dispatcher.Reader].
func (r *reader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	for n := 0; r.stopped == nil || r.made.Ready(); n++ {
		if n%linesPerLook == 0 {
			if err := ctx.Err(); err != nil {
				return dispatcher.Transaction{}, err
			}
		}
		if r.made.Ready() {
			return r.made.Deliver(), nil
		}
		err := r.step()
		if err == nil {
			continue
		}
		if r.made.TellProgress() {
			r.keep(err)
			continue
		}
		if err := r.halt(ctx, err); err != nil {
			return dispatcher.Transaction{}, err
		}
	}
	return dispatcher.Transaction{}, r.stopped
}

// step reads one line.
func (r *reader) step() error {
	l, err := r.log.next()
	if err != nil {
		return err
	}
	if !r.seen {
		tablesOf(l, r.noteTable)
	}
	return r.made.Take(l, r.log.order.Open)
}

// keep remembers a stop that was met while progress had to be told first.
func (r *reader) keep(err error) {
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		r.stopped = stop
	}
}

// halt decides what the end of the readable log means. It returns nil when reading may go on.
func (r *reader) halt(ctx context.Context, err error) error {
	r.keep(err)
	switch {
	case r.stopped != nil:
		return r.stopped
	case !errors.Is(err, io.EOF) && !errors.Is(err, errIncomplete):
		return err
	}
	r.checkMissing(ctx)
	switch {
	case r.log.loc.follow:
		return r.wait(ctx)
	case errors.Is(err, io.EOF):
		return io.EOF
	default:
		r.keep(r.log.truncated())
		return r.stopped
	}
}

// wait blocks until the followed file should be looked at again. The file is checked after the wait, right before it is
// read on.
func (r *reader) wait(ctx context.Context) error {
	if r.ticks == nil {
		r.ticks, r.stopPoll = r.poll()
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-r.ticks:
	}
	if how := r.log.changed(); how != "" {
		r.keep(r.log.Stop(changelog.Problem{Reason: ReasonChanged, Text: "the followed file " + how + "; create a changefeed over the new file"}))
		return r.stopped
	}
	return nil
}

// Close releases the file.
func (r *reader) Close() error {
	if r.stopPoll != nil {
		r.stopPoll()
	}
	return r.log.close()
}
