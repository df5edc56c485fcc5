package dispatcher

import "context"

// Preparer is a [Source] that can shorten the start of a placement. Neither method can fail, and Open must work without them.
type Preparer interface {
	// KeepConnections lets the calls for a URI reuse each other's connections until release is called.
	KeepConnections(uri string) (release func())
	// PrepareRead runs concurrently with the claim, and does work that the first read would otherwise wait for. The spec lacks what
	// only the claim can tell: the sink's position and gaps. PrepareRead must change nothing that depends on the claim's success,
	// and must return when the context ends, which may be long after Open.
	PrepareRead(ctx context.Context, spec SourceSpec)
}

// preparer returns nil if the source is not one. The start reports a source that cannot be resolved.
func (s *sourceConn) preparer() Preparer {
	source, err := s.node.cfg.Sources(s.work.Source)
	if p, ok := source.(Preparer); ok && err == nil {
		return p
	}
	return nil
}

// prepareRead calls [Preparer.PrepareRead] in the background. The worker waits for it before it ends.
func (s *sourceConn) prepareRead(soft context.Context, p Preparer) {
	spec := s.spec()
	s.preparing.Go(func() { p.PrepareRead(soft, spec) })
}
