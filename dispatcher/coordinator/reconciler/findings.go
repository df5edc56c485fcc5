package reconciler

import (
	"cmp"
	"errors"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// Health shows two kinds of findings from here: the differences that are reported, and rounds that keep failing.

const (
	// failurePatienceMS is how long rounds may fail before health is degraded, because differences would go unnoticed.
	failurePatienceMS = 30_000
	// maxFindings bounds a changefeed's concerns.
	maxFindings = 100
)

// findings takes the result of a round.
func (s *feedState) findings(nowMS int64, outcome *Outcome, err error) (findings []inspection.Finding) {
	for _, d := range s.suspects {
		if d.reported && !awaitsUser(d.CatalogDifference, outcome.Reported) {
			findings = append(findings, s.finding(d, nowMS))
		}
	}
	slices.SortFunc(findings, func(a, b inspection.Finding) int {
		return cmp.Or(cmp.Compare(a.SinceMS, b.SinceMS), cmp.Compare(a.Table.String(), b.Table.String()), cmp.Compare(a.Reason, b.Reason))
	})
	findings = findings[:min(len(findings), maxFindings)]
	if f, found := s.noteFailure(nowMS, err); found {
		findings = append(findings, f)
	}
	return findings
}

// finding describes a reported difference. It needs action unless Weir is still working on it.
func (s *feedState) finding(d *suspect, nowMS int64) inspection.Finding {
	obstacle := s.doubts.obstacle(fsm.TableID(d.GetTableId()))
	f := inspection.Finding{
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

// noteFailure records whether an agent has failed the round's task, and returns a finding if that has gone on for too long.
func (s *feedState) noteFailure(nowMS int64, err error) (inspection.Finding, bool) {
	failure, failed := errors.AsType[*apierror.TaskError](err)
	if !failed {
		s.failingSinceMS = 0
		return inspection.Finding{}, false
	}
	s.failingSinceMS = cmp.Or(s.failingSinceMS, nowMS)
	return inspection.Finding{
		Reason: inspection.ReasonNotReconciled, NeedsAction: true, SinceMS: s.failingSinceMS, Detail: failure.Error(),
		NextStep: "Check that the agents can read the catalogs of the source and the sink.",
	}, nowMS-s.failingSinceMS >= failurePatienceMS
}
