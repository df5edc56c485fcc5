package server

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/internal/outcome"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// proposal wraps a command with the metadata from its request header.
func (s *Server) proposal(h *weirv1.RequestHeader, id string, command fsm.Command) fsm.Proposal {
	by := h.GetBy()
	if len(by) > maxBy {
		by = strings.ToValidUTF8(by[:maxBy], "") // half a character would break every response that shows it
	}
	return fsm.Proposal{
		Request: fsm.RequestID(id), RequestTimeMS: h.GetRequestTimeMs(), WallMS: s.config.Wall(), By: by, Command: command,
	}
}

// maxBy bounds the requester's display name, in bytes.
const maxBy = 64

// propose proposes one command. It returns a rejection as an error, so that a handler cannot mistake it for success.
func (s *Server) propose(ctx context.Context, h *weirv1.RequestHeader, command fsm.Command) (fsm.Verdict, error) {
	verdicts, err := s.proposeAll(ctx, s.proposal(h, h.GetRequestId(), command))
	if err != nil {
		return fsm.Verdict{}, err
	}
	return verdicts[0], s.rejection(verdicts[0])
}

// proposeAll returns a verdict for each proposal of one request, accepted or not.
func (s *Server) proposeAll(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	if err := s.checkDestinations(proposals); err != nil {
		return nil, err
	}
	var decided []fsm.Verdict
	for {
		stamped := s.stamped(proposals)
		verdicts, err := s.replicate(ctx, stamped)
		if err != nil {
			return nil, partialFailure(err, len(decided))
		}
		first := slices.IndexFunc(verdicts, func(v fsm.Verdict) bool { return v.Reason == fsm.RequestTooOld })
		if first < 0 || proposals[first].RequestTimeMS != 0 || !s.belowWindow(stamped[first].RequestTimeMS) {
			return append(decided, verdicts...), nil
		}
		// A burst of requests moved the deduplication window past this server's own timestamp. The next tick makes room.
		rest := verdicts[first:]
		if slices.ContainsFunc(rest, func(v fsm.Verdict) bool { return v.Reason != fsm.RequestTooOld }) {
			return append(decided, verdicts...), nil // a retry that is partly cached, partly evicted
		}
		decided, proposals = append(decided, verdicts[:first]...), proposals[first:]
		if err := clock.Sleep(ctx, s.config.Timers, s.config.Tick); err != nil {
			return nil, partialFailure(&Error{Kind: Overloaded, Err: err}, len(decided))
		}
	}
}

// belowWindow reports whether the deduplication window has moved past a timestamp.
func (s *Server) belowWindow(ms uint64) bool {
	view, _, ok := s.replica.Local()
	return ok && ms < view.Meta().RequestFloorMS
}

// stamped gives the current log time to proposals whose caller set no request_time_ms. Those are deduplicated for as long
// as their response is cached.
func (s *Server) stamped(proposals []fsm.Proposal) []fsm.Proposal {
	out := slices.Clone(proposals)
	for i := range out {
		switch p := &out[i]; p.RequestTimeMS {
		case outcome.RequestTimeOrigin:
			p.RequestTimeMS = 0
		case 0:
			if view, _, ok := s.replica.Local(); ok {
				p.RequestTimeMS = view.RequestTimeMS()
			}
		}
	}
	return out
}

// replicate appends the proposals to the log and waits for their verdicts.
func (s *Server) replicate(ctx context.Context, proposals []fsm.Proposal) ([]fsm.Verdict, error) {
	verdicts, err := s.replica.Propose(ctx, proposals...)
	if err != nil {
		return nil, err
	}
	if len(verdicts) != len(proposals) {
		return nil, &Error{
			Kind: UnknownOutcome, Err: fmt.Errorf("%d verdicts for %d proposals", len(verdicts), len(proposals)),
		}
	}
	return verdicts, nil
}

// rejection converts a verdict to a *RejectedError, or to nil if it was accepted.
func (s *Server) rejection(v fsm.Verdict) error {
	if v.OK() {
		return nil
	}
	e := &RejectedError{Verdict: v}
	if v.Reason == fsm.ExitTooRecent {
		waitedMS, requiredMS := v.Facts.ExitWaitMS()
		e.TimeLeft = time.Duration(requiredMS-waitedMS) * time.Millisecond
	}
	if v.Reason == fsm.NodeLive && s.config.TimeLeft != nil {
		if left, known := s.config.TimeLeft(v.Facts.Incarnation); known {
			e.TimeLeft = left
		}
	}
	return e
}

// verdictHeader returns the response header for a verdict.
func (s *Server) verdictHeader(v fsm.Verdict) *weirv1.ResponseHeader {
	h := &weirv1.ResponseHeader{Index: v.Index, Server: string(s.config.ID), Replayed: v.Replayed}
	if view, _, ok := s.replica.Local(); ok {
		m := view.Meta()
		h.Term, h.LogTimeMs = m.Term, view.RequestTimeMS()
	}
	return h
}
