package reconciler

import (
	"cmp"
	"errors"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// A round can find many differences, and most of them need no attention: they are lag, or Weir is about to repair them. Health must
// show the others, and say whether the user has to act. This file turns what the leader remembers of a changefeed into such findings.
// It uses these terms:
//
//   - A suspect is a difference that the latest round has found (state.go). It gets a finding only once judge has marked it as reported.
//   - A doubt is about a replica that someone else has replaced or rewritten, so that its rows may be wrong. A verification settles it
//     (doubts.go).
//   - A doubt's obstacle is the reason why its last verification came to no verdict.
//
// A finding needs action unless Weir is still working on it. Rounds that keep failing are a finding too, because health would otherwise
// stay ok while nothing is compared.

const (
	// failurePatienceMS is how long rounds may fail before health is degraded, because differences would go unnoticed.
	failurePatienceMS = 30_000
	// maxFindings bounds a changefeed's concerns.
	maxFindings = 100
)

// noteResult records how a round has ended. Only a failure of the agent's task counts against the changefeed.
func (s *feedState) noteResult(nowMS int64, err error) {
	s.failure, _ = errors.AsType[*apierror.TaskError](err)
	if s.failure == nil {
		s.failingSinceMS = 0
		return
	}
	s.failingSinceMS = cmp.Or(s.failingSinceMS, nowMS)
}

// findings returns what health shows after a round, with the oldest difference first.
func (s *feedState) findings(nowMS int64, outcome *Outcome) (findings []concern.Concern) {
	for _, d := range s.suspects {
		// A doubt is left out while its table has another difference, which the user has to repair first.
		if d.reported && !awaitsUser(d.CatalogDifference, outcome.Reported) {
			findings = append(findings, s.finding(d, nowMS))
		}
	}
	slices.SortFunc(findings, func(a, b concern.Concern) int {
		return cmp.Or(cmp.Compare(a.SinceMS, b.SinceMS), cmp.Compare(a.Table.String(), b.Table.String()), cmp.Compare(a.Reason, b.Reason))
	})
	findings = findings[:min(len(findings), maxFindings)]
	if s.failure != nil && nowMS-s.failingSinceMS >= failurePatienceMS {
		findings = append(findings, s.failureFinding())
	}
	return findings
}

// finding describes a reported difference.
func (s *feedState) finding(d *suspect, nowMS int64) concern.Concern {
	obstacle := s.doubts.obstacle(fsm.TableID(d.GetTableId()))
	f := concern.Concern{
		Reason: d.GetReason(), NeedsAction: true, Table: nameOf(d.CatalogDifference), Detail: d.GetDetail() + obstacle, NextStep: d.GetNextStep(),
		Command: d.GetCommand(), Statement: d.GetStatement(), SinceMS: cmp.Or(d.reportedMS, d.confirmedMS),
	}
	repairIsUnderWay := nowMS-d.reportedMS <= repairPatienceMS && s.repairs[subjectOf(d.CatalogDifference)] < maxRepairs
	switch {
	case d.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_VERIFY: // a verification will decide, unless something prevents it
		f.NeedsAction = obstacle != ""
	case d.GetDegrades() && repairIsUnderWay:
		f.NeedsAction, f.NextStep, f.Command = false, "Wait: Weir is about to copy the table again.", ""
	}
	return f
}

func (s *feedState) failureFinding() concern.Concern {
	return concern.Concern{
		Reason: inspection.ReasonNotReconciled, NeedsAction: true, SinceMS: s.failingSinceMS, Detail: s.failure.Error(),
		NextStep: "Check that the agents can read the catalogs of the source and the sink.",
	}
}
