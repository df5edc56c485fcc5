package host

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Proposal wraps a command with the metadata from its request header.
func (h *Host) Proposal(header *weirv1.RequestHeader, id string, command fsm.Command) fsm.Proposal {
	by := header.GetBy()
	if len(by) > maxBy {
		by = strings.ToValidUTF8(by[:maxBy], "") // half a character would break every response that shows it
	}
	p := fsm.Proposal{Request: fsm.RequestID(id), RequestTimeMS: header.GetRequestTimeMs(), WallMS: h.Wall(), By: by, Command: command}
	p.SeenIndex = header.GetSeenIndex()
	if header.GetFingerprint() == "" {
		return p
	}
	if view, ok := h.AppliedView(); ok {
		if digest, applies := commands.CallerFingerprint(view, header, id); applies {
			p.Level, p.Fingerprint = fsm.MinLevel, digest
		}
	}
	return p
}

// DerivedProposal wraps a command that depends on the state or on a source. Another attempt may derive a different command, so
// the proposal is identified by the request.
func (h *Host) DerivedProposal(req commands.Request, command fsm.Command) fsm.Proposal {
	p := h.Proposal(req.GetHeader(), req.GetHeader().GetRequestId(), command)
	if p.Fingerprint == (fsm.Digest{}) {
		p.Level, p.Fingerprint = fsm.MinLevel, commands.ContentFingerprint(req)
	}
	return p
}

// maxBy bounds the requester's display name, in bytes.
const maxBy = 64

// Propose proposes one command. It returns a rejection as an error, so that a handler cannot mistake it for success.
func (h *Host) Propose(ctx context.Context, header *weirv1.RequestHeader, command fsm.Command) (fsm.Verdict, error) {
	p := h.Proposal(header, header.GetRequestId(), command)
	verdicts, err := h.ProposeAll(ctx, p)
	if err != nil {
		return fsm.Verdict{}, err
	}
	v := verdicts[0]
	if p.MayReplan(v) { // Apply has not stored the rejection, but there is no plan to revise
		return h.Propose(ctx, header, &fsm.RecordVerdict{Reason: v.Reason, Facts: v.Facts})
	}
	return v, h.Rejection(v)
}

// ProposeAll proposes the commands of one request, and returns a verdict for each, accepted or not.
//
// If the caller set no timestamp, this server chooses one. A burst of requests can evict enough cached verdicts to move the
// deduplication window past that timestamp before it is applied. The caller is not at fault then, so the proposals that were
// rejected as too old are proposed again after the next tick.
func (h *Host) ProposeAll(ctx context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	if err := h.checkDestinations(proposals); err != nil {
		return nil, err
	}
	if err := h.encodeSeenIndexes(proposals); err != nil {
		return nil, err
	}
	var decided []fsm.Verdict
	for {
		stamped := h.stamped(proposals)
		verdicts, err := h.replicate(ctx, stamped)
		if err != nil {
			return nil, apierror.Partial(err, len(decided))
		}
		first := slices.IndexFunc(verdicts, func(v fsm.Verdict) bool { return v.Reason == fsm.RequestTooOld })
		if first < 0 || proposals[first].RequestTimeMS != 0 || !h.belowWindow(stamped[first].RequestTimeMS) {
			return append(decided, verdicts...), nil
		}
		// This server's own timestamp was too old.
		rest := verdicts[first:]
		if slices.ContainsFunc(rest, func(v fsm.Verdict) bool { return v.Reason != fsm.RequestTooOld }) {
			// The request is a retry. Some of its verdicts are still cached, and the others may have been evicted.
			return append(decided, verdicts...), nil
		}
		decided, proposals = append(decided, verdicts[:first]...), proposals[first:]
		if err := clock.Sleep(ctx, h.Timers, h.Tick); err != nil {
			return nil, apierror.Partial(&apierror.Error{Kind: apierror.Overloaded, Err: err}, len(decided))
		}
	}
}

// encodeSeenIndexes gives the proposals that name a state the feature level that can carry it. Below that level it checks them here, which
// misses only a change that is being committed at the same moment.
func (h *Host) encodeSeenIndexes(proposals []fsm.Proposal) error {
	for i := range proposals {
		p := &proposals[i]
		if p.SeenIndex == 0 {
			continue
		}
		view, err := h.LocalView()
		if err != nil {
			return err
		}
		if view.RequireLevel(fsm.Level9).OK() {
			p.Level = fsm.Level9
			continue
		}
		if v := h.DryRun(view, *p); v.Reason == fsm.StateChanged {
			return h.Rejection(v)
		}
		p.SeenIndex = 0
	}
	return nil
}

// belowWindow reports whether the deduplication window has moved past a timestamp.
func (h *Host) belowWindow(ms uint64) bool {
	view, ok := h.AppliedView()
	return ok && ms < view.Meta().RequestFloorMS
}

// stamped returns a copy of the proposals with their final timestamps.
func (h *Host) stamped(proposals []fsm.Proposal) []fsm.Proposal {
	out := slices.Clone(proposals)
	var nowMS uint64
	if slices.ContainsFunc(out, func(p fsm.Proposal) bool { return p.RequestTimeMS == 0 }) {
		if view, ok := h.AppliedView(); ok {
			nowMS = view.RequestTimeMS()
		}
	}
	for i := range out {
		stamp(&out[i], nowMS)
	}
	return out
}

// stamp gives the current log time to a proposal whose caller set no request_time_ms. Such a request is deduplicated only for
// as long as its verdict is cached.
func stamp(p *fsm.Proposal, nowMS uint64) {
	switch p.RequestTimeMS {
	case outcome.RequestTimeOrigin:
		p.RequestTimeMS = 0
	case 0:
		p.RequestTimeMS = nowMS
	}
}

// replicate appends the proposals to the log and waits for their verdicts.
func (h *Host) replicate(ctx context.Context, proposals []fsm.Proposal) ([]fsm.Verdict, error) {
	verdicts, err := h.Replica.Propose(ctx, proposals...)
	if err != nil {
		return nil, err
	}
	if len(verdicts) != len(proposals) {
		return nil, &apierror.Error{
			Kind: apierror.UnknownOutcome, Err: fmt.Errorf("%d verdicts for %d proposals", len(verdicts), len(proposals)),
		}
	}
	return verdicts, nil
}

// Rejection converts a verdict to a *apierror.RejectedError, or to nil if it was accepted.
func (h *Host) Rejection(v fsm.Verdict) error {
	if v.OK() {
		return nil
	}
	e := &apierror.RejectedError{Verdict: v}
	if v.Reason == fsm.ExitTooRecent {
		waitedMS, requiredMS := v.Facts.ExitWaitMS()
		e.TimeLeft = time.Duration(requiredMS-waitedMS) * time.Millisecond
	}
	if v.Reason == fsm.NodeLive {
		if lease, known := h.Leader.Lease(v.Facts.Incarnation); known {
			e.TimeLeft = lease.ExpiresIn
		}
	}
	e.HolderSilent = v.Reason == fsm.NodeLive && h.Silent != nil && h.Silent(v.Facts.Incarnation)
	return e
}
