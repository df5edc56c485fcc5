package postgres

import (
	"context"

	"github.com/weir-project/weir/dispatcher"
)

// Before a stream sends its first change, the server has to start a process, copy the anchor and read some WAL again. None of that
// depends on the sink, so a starting dispatcher opens the stream while it claims its span.
//
// Nothing is received from such a stream until a reader has passed every check of Open and joins it. The server just fills the
// socket's buffer. A dispatcher whose claim hangs or fails thus delays no other reader, and has only made a temporary slot.

var _ dispatcher.Preparer = (*Source)(nil)

// KeepConnections implements [dispatcher.Preparer]. A new session has to load the catalog and to plan each query again, which takes
// much longer than the queries of a start.
func (*Source) KeepConnections(uri string) (release func()) {
	loc, err := parseURI(uri)
	if err != nil {
		return func() {} // the next call reports it
	}
	return loc.openPool().close
}

// PrepareRead implements [dispatcher.Preparer].
func (s *Source) PrepareRead(ctx context.Context, spec dispatcher.SourceSpec) {
	if spec.Tracked == nil || needsInitialCopy(&spec) {
		return
	}
	loc, err := s.locate(&spec)
	if err != nil {
		return
	}
	u := s.acquireUpstream(loc, SlotName(spec.Cluster, spec.Changefeed), pgoutput)
	defer s.releaseUpstream(u)
	u.offerStream(ctx)
}

// offerStream opens the changefeed's first stream, and passes it to the next call of join. It ignores errors, because join then
// makes its own attempt and reports them.
func (u *upstream) offerStream(ctx context.Context) {
	select {
	case u.opening <- struct{}{}:
	default:
		return
	}
	u.mu.Lock()
	needed := len(u.streams) == 0
	u.mu.Unlock()
	if !needed || !u.openAndOffer(ctx) {
		u.opening.release()
	}
}

// openAndOffer reports whether a reader has taken the stream, and with it the duty to release u.opening.
func (u *upstream) openAndOffer(ctx context.Context) bool {
	s, err := u.openStream(ctx)
	if err != nil {
		return false
	}
	// The server ends a session that sends no status updates, so the offer lasts only until the first one is due.
	expired := u.cfg.Timers.NewTimer(statusInterval)
	defer expired.Stop()
	select {
	case u.offered <- s:
		return true
	case <-expired.C():
	case <-ctx.Done():
	}
	u.discard(s)
	return false
}
