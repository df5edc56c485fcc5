package reconcile

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/internal/base/position"
	"github.com/weir-project/weir/internal/base/shellword"
)

// The sink knows whether a replica is still the table that Weir has written (dispatcher/internal/replica/identity.go). If it is not, the
// replica is in doubt, and only a comparison of all its rows can tell a restore from VACUUM FULL. A sample of the rows may show that a
// replica is wrong, but never that it is right.

const (
	recoveredCause = "the source has recovered from a crash or was restored from a snapshot"
	rewrittenCause = "it may have been rewritten at the source without a logged schema change"
)

// checkIdentity follows the comparison of the definitions.
func (t *tableCheck) checkIdentity(ctx context.Context) {
	r := &t.replica
	if !r.Exists || !r.Written || r.GapReason != "" {
		return
	}
	// For a replica without an identity, the stamp has the file that the last reconciliation saw.
	if old := t.stamp.GetReplicaFile(); !r.Identified && !r.Incomplete && r.File != 0 && old != 0 && old != r.File {
		r.Doubt = catalog.Hash(old, r.File, r.Version)
	}
	cause := t.causeOfDoubt()
	// A table that began without a copy would fail its verification although nothing has happened to it.
	if r.ServerDoubt != 0 && t.beganWithCopy() {
		r.Doubt = catalog.Hash(r.Doubt, r.ServerDoubt)
	}
	if t.predatesRecovery() {
		r.Doubt = catalog.Hash(r.Doubt, t.source.Recovery)
	}
	switch {
	case r.Doubt != 0:
		t.resolveDoubt(ctx, cause)
	case t.differs || t.unfinished:
	case r.Incomplete, r.Identified && !r.HidesTruncation:
		t.stamp.ReplicaFile = r.File
	default:
		t.lookForTruncation(ctx)
		if !r.Identified && !t.differs && !t.unfinished {
			t.accept(ctx)
		}
	}
}

// predatesRecovery reports whether the replica may have rows from before the source's last crash recovery, and has not been verified since.
func (t *tableCheck) predatesRecovery() bool {
	confirmedAt := t.replica.ConfirmedAt
	if start := t.known.GetStart(); start.GetStage() != weirv1.Stage_STAGE_DDL { // a table that starts at its rename has older rows
		confirmedAt = max(confirmedAt, start.GetTs())
	}
	return confirmedAt < t.source.Recovery
}

func (t *tableCheck) causeOfDoubt() string {
	switch {
	case t.predatesRecovery():
		return recoveredCause
	case t.rebuilt:
		return rewrittenCause
	case t.replica.Doubt != 0:
		return "someone else has replaced, truncated or rewritten its replica, or a column of it"
	case t.replica.CountsTruncations:
		return "the sink's server has restarted or truncated a table, so that without the privilege PROCESS its replica is in doubt"
	default:
		return "the sink's server may have lost rows of its replica in a restart, or before Weir had the privilege PROCESS"
	}
}

func (t *tableCheck) resolveDoubt(ctx context.Context, cause string) {
	r, verdict := &t.replica, t.known.GetVerdict()
	watermark, _ := position.Decode(t.request.GetWatermark()) // the leader has encoded it
	certain := !r.Outdated && !watermark.Less(r.Begun)
	ready := certain && !r.Incomplete && !t.differs && !t.unfinished
	wrong := verdict.GetWrongRows() || (verdict.GetExtraRows() && !r.Merged)
	// The user may have chosen a difference. A table that began without a copy lacks rows, and an earlier release may have merged it.
	unchosen := t.beganWithCopy() && (verdict.GetWrongRows() || r.CopyIsKnown)
	switch {
	case !ready || verdict.GetDoubt() != r.Doubt:
		d := t.difference(weirv1.CatalogAction_CATALOG_ACTION_VERIFY, inspection.ReasonUnverified, cause+", and its rows have yet to be verified")
		d.Version, d.Degrades, d.Certain = r.Doubt, certain, ready
		d.NextStep = "Wait with the command below. Weir compares all rows, and copies the table again if they differ."
		if r.CountsTruncations {
			d.NextStep += " To avoid needless verifications, run GRANT PROCESS ON *.* for the sink's account."
		}
		d.Command = "weir changefeed wait " + shellword.Quote(t.task.GetChangefeed())
	case !wrong, verdict.GetMarked(): // the cluster keeps a mark until a verification finds the table equal
		t.accept(ctx)
	case unchosen && t.predatesRecovery(): // the replica may have the only copy of rows that the source has lost
		d := t.difference(weirv1.CatalogAction_CATALOG_ACTION_REPORT, inspection.ReasonDiffers, cause+", and its rows differ")
		d.Certain, d.NextStep = true, "Save the rows that only the sink has. "+d.GetNextStep()
	case unchosen && t.canCopy():
		t.difference(weirv1.CatalogAction_CATALOG_ACTION_COPY, inspection.ReasonDiffers, cause+", and its rows differ").Degrades = true
	default:
		t.difference(weirv1.CatalogAction_CATALOG_ACTION_MARK, inspection.ReasonDiffers, cause+", and its rows differ").Certain = true
	}
}

// accept records the replica's identity at the sink.
func (t *tableCheck) accept(ctx context.Context) {
	if t.request.GetRunning() && t.Sink.Accept(ctx, t.name, t.source.Recovery) == nil {
		if t.replica.File != 0 {
			t.stamp.ReplicaFile = t.replica.File
		}
		if t.rebuilt {
			t.stamp.File, t.rebuilt = t.table.File, false
		}
		return
	}
	t.unfinished = true // the next reconciliation tries again, and the dispatchers report a sink that takes no writes
}

func (t *tableCheck) beganWithCopy() bool {
	return t.task.GetStart().GetStage() != weirv1.Stage_STAGE_ROWS && t.known.GetStart().GetStage() != weirv1.Stage_STAGE_ROWS
}

// lookForTruncation finds an emptied replica where no identity would show it. Such a replica has usually lost its lowest key.
func (t *tableCheck) lookForTruncation(ctx context.Context) {
	state, untouched := t.replica.File, t.replica.File == t.replica.ID
	if t.replica.ID == 0 {
		firstKey, empty, err := t.Sink.FirstKey(ctx, t.name)
		if err != nil { // the table is locked or has just been altered
			t.unfinished = true
			return
		}
		state, untouched = firstKey, !empty
	}
	if untouched && t.stamp.GetReplicaFile() == 0 {
		t.stamp.ReplicaFile = state
	}
	t.probeOnce(ctx, state, func(s Sample) bool { return 2*s.Missing > s.Rows })
}

// probeOnce compares the first rows of a replica, unless the stamp shows that this was done in the same state.
func (t *tableCheck) probeOnce(ctx context.Context, state uint32, isWrong func(Sample) bool) {
	if state != t.stamp.GetReplicaFile() && t.beganWithCopy() {
		sample, known := t.Probe(ctx, t.name)
		if !known {
			t.unfinished = true
			return
		}
		if isWrong(sample) {
			action := weirv1.CatalogAction_CATALOG_ACTION_MARK
			if t.canCopy() {
				action = weirv1.CatalogAction_CATALOG_ACTION_COPY
			}
			t.difference(action, inspection.ReasonDiffers, "its replica was emptied or rewritten at the sink").Certain = true
		}
	}
	t.stamp.ReplicaFile = state
}
