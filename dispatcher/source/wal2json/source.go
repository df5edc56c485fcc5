package wal2json

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// Config configures a Source.
type Config struct {
	// Poll starts the ticker that paces polling of a followed file. It is required only for URIs with follow=true.
	Poll func() (ticks <-chan time.Time, stop func())
}

// Source opens readers of wal2json files. It implements [dispatcher.Source] and is safe for concurrent use.
type Source struct {
	cfg     Config
	caches  cacheRegistry
	pollers pollers
}

var _ dispatcher.Source = (*Source)(nil)

// New returns a source.
func New(cfg Config) (*Source, error) {
	return &Source{cfg: cfg, caches: cacheRegistry{byPath: map[string]*fileCache{}}, pollers: pollers{byPath: map[string]*poller{}}}, nil
}

// Open starts reading at spec.Start; see [dispatcher.Source]. Failure to open the file is retryable, because the file may
// exist later or on another node.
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
	g, err := openLog(loc, spec.Start, &s.caches)
	if err != nil {
		return nil, err
	}
	assembler := changelog.NewAssembler(spec, g)
	g.wants = assembler.Wants
	r := &reader{log: g, assembler: assembler, table: spec.Table.Ref(), seen: spec.Trigger}
	if loc.follow {
		r.polls = s.pollers.subscribe(loc.path, s.cfg.Poll)
		r.polls.wakeAtNextTick() // openLog has read before the subscription
	}
	return r, nil
}

// linesPerContextCheck is the number of lines read between checks for cancellation.
const linesPerContextCheck = 256

// reader delivers one span, or the DDL events of all tables; see [dispatcher.Reader].
type reader struct {
	log       *log
	assembler *changelog.Assembler
	polls     *subscription // nil unless the file is followed
	stopped   error         // sticky *StopError

	table   fsm.TableRef
	seen    bool // the log mentions the table
	missing atomic.Bool
}

// Next returns the next transaction; see [dispatcher.Reader].
func (r *reader) Next(ctx context.Context) (dispatcher.Transaction, error) {
	for n := 0; r.stopped == nil || r.assembler.Ready(); n++ {
		if n%linesPerContextCheck == 0 {
			if err := ctx.Err(); err != nil {
				return dispatcher.Transaction{}, err
			}
		}
		if r.assembler.Ready() {
			return r.assembler.Deliver(), nil
		}
		err := r.step()
		if err == nil {
			continue
		}
		if r.assembler.EmitProgress() {
			r.recordStop(err)
			continue
		}
		if err := r.handleReadError(ctx, err); err != nil {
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
	return r.assembler.Add(l, r.log.sequence.Open)
}

// recordStop saves a *StopError, which Next returns after delivering any pending progress.
func (r *reader) recordStop(err error) {
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		r.stopped = stop
	}
}

// handleReadError handles an error or the end of the file. It returns nil if reading can continue.
func (r *reader) handleReadError(ctx context.Context, err error) error {
	r.recordStop(err)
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
		r.recordStop(r.log.truncated())
		return r.stopped
	}
}

// wait blocks until a followed file may have changed. It checks for replacement after the wait, just before the next read.
func (r *reader) wait(ctx context.Context) error {
	if !r.seen && !r.missing.Load() {
		r.polls.wakeAtNextTick() // checkMissing has more to do
	}
	if err := r.polls.wait(ctx); err != nil {
		return err
	}
	if how := r.log.changed(); how != "" {
		r.recordStop(r.log.Stop(changelog.Problem{
			Reason:   ReasonChanged,
			Text:     fmt.Sprintf("the followed file %s", how),
			NextStep: "create a changefeed over the new file",
		}))
		return r.stopped
	}
	return nil
}

// Close releases the file.
func (r *reader) Close() error {
	if r.polls != nil {
		r.polls.close()
	}
	return r.log.close()
}
