package fsm

import (
	"slices"
	"strings"
)

// A worker's error can quote anything that its application knows, and no filter recognizes every secret. The state is copied to every
// backup and shown to every reader, so it must not hold that text. The leader therefore keeps the text in its memory, and proposes a
// reference in its place, which Apply stores like any other detail.
//
// Releases up to 0.6.0 have proposed the text itself. Raising the feature level to [Level8] deletes it from the state. Their log entries
// remain until they are compacted, so whatever displays a state of a lower level, or its entries, uses the WithoutWorkerText functions.
// What those functions remove is part of level 8, and must not change.

const (
	// ReferencePrefix begins a detail that stands for a worker's text.
	ReferencePrefix = "[see the log of worker "
	// RemovedText replaces a worker's text.
	RemovedText = "the message has been removed; see the worker's log"
	// EndedByHandler is the reason code of a shard's failure whose worker has given no valid one.
	EndedByHandler = "HANDLER_FAILED"
)

// withoutText takes the reason and the detail of a worker's report.
func withoutText(reason, detail string) (string, string) {
	if strings.ContainsFunc(reason, func(r rune) bool { return r != '_' && (r < 'A' || r > 'Z') }) {
		reason = EndedByHandler
	}
	if detail != "" && !strings.HasPrefix(detail, ReferencePrefix) {
		detail = RemovedText
	}
	return reason, detail
}

// endWithoutText is withoutText for the end of a shard's placement, operator or warm-up, which Apply may have described itself. The
// reason alone does not show that, because a worker could report any.
func endWithoutText(reason, detail string) (string, string) {
	if own := ownDetail(reason); own != "" && strings.HasPrefix(detail, own) {
		return reason, detail
	}
	return withoutText(reason, detail)
}

// ownDetail returns the beginning of the detail that Apply stores with a reason, or "" if it stores none.
func ownDetail(reason string) string {
	switch reason {
	case EndedByExit:
		return "its process has "
	case EndedByExpiry:
		return "its lease is over"
	case EndedByGoodbye:
		return "planned stop"
	case EndedByGeneration:
		return "the cluster began a new generation by "
	case DestinationLost:
		return "the destination "
	case WarmUpTimedOut:
		return "the warm-up did not succeed within "
	case WarmUpCrashed:
		return "the worker crashed or was lost "
	case ParkedOnRequest:
		return "by "
	default:
		return ""
	}
}

// WithoutWorkerText returns the operator without the text of a worker whose failure has ended it.
func (o *Operator) WithoutWorkerText() Operator {
	op := *o
	// The other results have details that name a requester.
	mayQuoteReport := op.Result == OpFailed || op.Result == OpDone
	isOfShard := op.From.IsWorker() || op.To.IsWorker() || op.IsReshard()
	if mayQuoteReport && isOfShard {
		op.Reason, op.Detail = endWithoutText(op.Reason, op.Detail)
	}
	return op
}

// WithoutWorkerText returns the verdict without the error of a parked shard.
func (v Verdict) WithoutWorkerText() Verdict {
	v.Facts.removeWorkerText(v.Reason)
	v.Items = slices.Clone(v.Items)
	for i := range v.Items {
		v.Items[i].Facts.removeWorkerText(v.Items[i].Reason)
	}
	return v
}

// WithoutWorkerText returns a command for display. It does not change its argument.
func WithoutWorkerText(command Command) Command {
	switch c := command.(type) {
	case *ReportPlacements:
		if !c.Node.IsWorker() {
			return c
		}
		shown := *c
		shown.Reports = slices.Clone(c.Reports)
		for i := range shown.Reports {
			r := &shown.Reports[i]
			r.Reason, r.Detail = withoutText(r.Reason, r.Detail)
		}
		return &shown
	case *ReportExit:
		shown := *c
		_, shown.Cause = withoutText("", c.Cause)
		return &shown
	default:
		return command
	}
}

// removeWorkerText is called when the level rises to [Level8]. No index depends on a field that it changes.
func (s *State) removeWorkerText() {
	rewrite(s, &s.tables, func(t *Table) bool { return cleanEnd(&t.Parked.Reason, &t.Parked.Detail) })
	rewrite(s, &s.history, func(r *PlacementRecord) bool { return r.Node.IsWorker() && cleanEnd(&r.Reason, &r.Detail) })
	rewrite(s, &s.warmUpFailures, func(f *WarmUpFailure) bool { return cleanEnd(&f.Reason, &f.Detail) })
	rewrite(s, &s.workerLosses, func(l *WorkerLoss) bool { return cleanEnd(new(""), &l.Cause) })
	rewrite(s, &s.finishedOps, func(op *Operator) bool {
		old := *op
		*op = old.WithoutWorkerText()
		return op.Reason != old.Reason || op.Detail != old.Detail
	})
	rewrite(s, &s.requests, func(row *requestRow) bool {
		request := row.decode()
		old := request.Verdict
		request.Verdict = old.WithoutWorkerText()
		if request.Verdict.Facts == old.Facts && slices.Equal(request.Verdict.Items, old.Items) {
			return false
		}
		*row = s.encodeRequest(&request)
		return true
	})
}

// cleanEnd applies endWithoutText in place, and reports whether that has changed anything.
func cleanEnd(reason, detail *string) bool {
	oldReason, oldDetail := *reason, *detail
	*reason, *detail = endWithoutText(oldReason, oldDetail)
	return *reason != oldReason || *detail != oldDetail
}

// rewrite stores the rows that edit has changed.
func rewrite[K, R any](s *State, rows *rowset[K, R], edit func(*R) (changed bool)) {
	var edited []R
	for row := range rows.all() {
		if edit(&row) {
			edited = append(edited, row)
		}
	}
	for _, row := range edited {
		rows.put(&s.hash, row)
	}
}
