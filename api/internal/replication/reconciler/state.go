package reconciler

import (
	"cmp"
	"errors"
	"slices"

	"github.com/weir-project/weir/api/internal/apierror"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/replication/inspection"
)

const (
	// A difference is reported if it is still there repairPatienceMS after it was confirmed. It is no longer repaired after maxRepairs,
	// because each repair may copy a whole table.
	repairPatienceMS = 25_000
	maxRepairs       = 3
	// failurePatienceMS is how long rounds may fail before health is degraded, because differences would go unnoticed.
	failurePatienceMS = 30_000
	// maxFindings bounds a changefeed's concerns.
	maxFindings = 100
)

// feedState is what the leader remembers between the rounds of one changefeed.
type feedState struct {
	watched bool
	doubts  doubts
	// turn is held during a round, and guards the remaining fields.
	turn chan struct{}

	epoch epoch
	// checked has the digests of the tables that need no comparison while they stay the same.
	checked  map[fsm.TableID]uint64
	suspects map[subject]*suspect
	// repairs counts the repairs of each subject since its table was last found in order.
	repairs        map[subject]int
	failingSinceMS int64
	// compared is set once a round has had a result.
	compared bool
}

// epoch is what a feedState is valid for.
type epoch struct {
	term, run    uint64
	source, sink string
}

// subject identifies a difference across rounds.
type subject struct {
	action weirv1.CatalogAction
	table  fsm.TableID
	id     uint32
	name   fsm.TableRef
}

func subjectOf(d *weirv1.CatalogDifference) subject {
	return subject{d.GetAction(), fsm.TableID(d.GetTableId()), d.GetSourceId(), nameOf(d)}
}

func nameOf(d *weirv1.CatalogDifference) fsm.TableRef {
	return fsm.TableRef{Schema: d.GetTable().GetSchema(), Name: d.GetTable().GetName()}
}

// suspect is a difference that the last round has found.
type suspect struct {
	*weirv1.CatalogDifference
	// foundAt follows the snapshot that first had it in this version, or its last repair.
	foundAt fsm.Position
	// confirmedMS is when any version of it first outlasted the watermark, or 0.
	confirmedMS int64
	reported    bool
	// reportedMS is when it was first found to degrade health, or 0.
	reportedMS int64
	// inherited is set if the first round has found it, so that a former leader may have reported it.
	inherited bool
}

// follow discards what is known about another term, run, source or sink.
func (s *feedState) follow(view *fsm.View, feed fsm.Changefeed) {
	if now := (epoch{view.Meta().Term, feed.Run, feed.Source, feed.Sink}); now != s.epoch {
		s.epoch, s.failingSinceMS, s.compared = now, 0, false
		s.checked, s.suspects, s.repairs = map[fsm.TableID]uint64{}, map[subject]*suspect{}, map[subject]int{}
		s.doubts.update(nil, 0)
	}
}

// observe replaces the suspects with the differences of a snapshot that precedes the position at, and returns them in the same order.
func (s *feedState) observe(differences []*weirv1.CatalogDifference, at fsm.Position) []*suspect {
	all, next := make([]*suspect, len(differences)), make(map[subject]*suspect, len(differences))
	for i, d := range differences {
		all[i] = cmp.Or(s.suspects[subjectOf(d)], &suspect{inherited: !s.compared})
		if all[i].CatalogDifference == nil || all[i].GetVersion() != d.GetVersion() {
			all[i].foundAt = at
		}
		all[i].CatalogDifference, next[subjectOf(d)] = d, all[i]
	}
	s.suspects, s.compared = next, true
	return all
}

// refutesStored reports whether the lack of findings shows that the stored ones are gone. They may be a former leader's, and it can take
// several rounds to confirm a difference again.
func (s *feedState) refutesStored() bool {
	for _, d := range s.suspects {
		if d.inherited && d.GetReason() != "" {
			return false
		}
	}
	return s.compared
}

// finding describes a reported difference. One that degrades health at once needs no action while its verification or repair is under way.
func (s *feedState) finding(d *suspect, nowMS int64) inspection.Finding {
	obstacle := s.doubts.obstacle(fsm.TableID(d.GetTableId()))
	f := inspection.Finding{
		Reason: d.GetReason(), NeedsAction: true, Table: nameOf(d.CatalogDifference), Detail: d.GetDetail() + obstacle, NextStep: d.GetNextStep(),
		Command: d.GetCommand(), Statement: d.GetStatement(), SinceMS: cmp.Or(d.reportedMS, d.confirmedMS),
	}
	switch {
	case d.GetAction() == weirv1.CatalogAction_CATALOG_ACTION_VERIFY:
		f.NeedsAction = obstacle != ""
	case d.GetDegrades() && nowMS-d.reportedMS <= repairPatienceMS && s.repairs[subjectOf(d.CatalogDifference)] < maxRepairs:
		f.NeedsAction, f.NextStep, f.Command = false, "Wait: Weir is about to copy the table again.", ""
	}
	return f
}

// findings returns the reported differences. outcome and err are the result of the round.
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
	failure, failed := errors.AsType[*apierror.TaskError](err)
	if !failed {
		s.failingSinceMS = 0
		return findings
	}
	s.failingSinceMS = cmp.Or(s.failingSinceMS, nowMS)
	if nowMS-s.failingSinceMS < failurePatienceMS {
		return findings
	}
	return append(findings, inspection.Finding{
		Reason: inspection.ReasonNotReconciled, NeedsAction: true, SinceMS: s.failingSinceMS, Detail: failure.Error(),
		NextStep: "Check that the agents can read the catalogs of the source and the sink.",
	})
}
