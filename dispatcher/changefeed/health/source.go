package health

import (
	"cmp"
	"slices"

	"github.com/weir-project/weir/dispatcher/changefeed/inspection"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/clip"
	"github.com/weir-project/weir/internal/base/concern"
)

// staleAfterMS is the age at which an inspection no longer counts as current. It allows for one agent that hangs.
const staleAfterMS = 20_000

// Source is what the leader knows about a changefeed's objects at its PostgreSQL source.
type Source struct {
	// Report is from the last inspection that succeeded, at ObservedMS in Unix milliseconds. Both are zero before the first.
	inspection.Report
	ObservedMS int64
	// Stale is set by [Evaluate] if no inspection has succeeded recently.
	Stale bool

	// run and uri are those of the changefeed when it was inspected. After a rewind or a change of the URI, earlier
	// inspections no longer count.
	run uint64
	uri string

	firstAttemptMS int64
	failure        string // of the last attempt
}

// Record returns a copy of s that includes one more attempt to inspect the source, which has produced either a report or a
// failure. s may be nil. After a failure the old findings stay, because nothing shows that their causes are gone.
func (s *Source) Record(feed fsm.Changefeed, nowMS int64, report *inspection.Report, failure string) *Source {
	next := Source{run: feed.Run, uri: feed.Source, firstAttemptMS: nowMS}
	if s.describes(feed) {
		next = *s
	}
	next.failure = clip.Text(failure, maxDetail)
	if report == nil {
		return &next
	}
	findings := slices.Clone(report.Findings)
	for i := range findings {
		findings[i].SinceMS = nowMS
		if known := slices.IndexFunc(next.Findings, func(f concern.Concern) bool { return f.Reason == findings[i].Reason }); known >= 0 {
			findings[i].SinceMS = next.Findings[known].SinceMS
		}
	}
	next.Report, next.ObservedMS = *report, nowMS
	next.Findings = findings
	return &next
}

func (s *Source) describes(feed fsm.Changefeed) bool {
	return s != nil && s.run == feed.Run && s.uri == feed.Source
}

// source returns what is known about the changefeed's source now, or nil if there is nothing to say.
func (e *evaluation) source() *Source {
	if !e.Source.describes(e.feed) || e.feed.Status == fsm.ChangefeedIsRemoving {
		return nil
	}
	s := *e.Source
	currentAtMS := cmp.Or(s.ObservedMS, s.firstAttemptMS)
	s.Stale = e.NowMS-currentAtMS > staleAfterMS
	if s.Stale {
		s.Findings = append(slices.Clone(s.Findings), concern.Concern{
			Reason: inspection.ReasonNotInspected, SinceMS: currentAtMS,
			Detail:   "the state of the replication slot, publication and event triggers is unknown: " + cmp.Or(s.failure, "no agent has responded"),
			NextStep: "Check that an agent of this release is running and can connect to the source.", Command: "weir node list",
		})
	}
	if s.ObservedMS == 0 && !s.Stale {
		return nil
	}
	return &s
}

// recopyStep is the next step for a stopped changefeed that has missed changes.
const recopyStep = "Resume the changefeed with --recopy, which copies all tables again."

// checkSource lists the findings of the last inspection. It keeps a changefeed from being OK while one of them needs action,
// even though its dispatchers notice nothing.
func (e *evaluation) checkSource() {
	if e.inspected == nil {
		return
	}
	for _, f := range e.inspected.Findings {
		if f.NeedsAction {
			e.add(finding{severity: damaged, sinceMS: f.SinceMS, reason: f.Reason, detail: f.Detail})
		}
		if e.feed.Status != fsm.ChangefeedIsFailed || f.Reason != e.feed.Reason { // the failure's concern says the same
			e.list(e.sourceConcern(f))
		}
	}
}

func (e *evaluation) sourceConcern(f concern.Concern) concern.Concern {
	c := concern.Concern{
		Reason: f.Reason, Subject: "source of changefeed " + e.feed.Name, NeedsAction: f.NeedsAction, SinceMS: f.SinceMS,
		Command: cmp.Or(f.Command, e.command("changefeed get")),

		Summary: e.summary(cmp.Or(map[string]string{
			inspection.ReasonSlotLost:           "has lost its replication slot",
			inspection.ReasonPublicationLost:    "has lost its publication",
			inspection.ReasonDiverged:           "has read changes that its source no longer has",
			inspection.ReasonPublicationAltered: "is missing changes of some tables",
			inspection.ReasonSlotAtRisk:         "is at risk of losing its replication slot",
			inspection.ReasonWALRetained:        "makes WAL pile up at its source",
			inspection.ReasonNotInspected:       "cannot have its source inspected",
		}[f.Reason], "has a problem at its source")),
	}
	c.Explain(advice.Parse(f.Detail), "Check the source.")
	c.NextStep = cmp.Or(f.NextStep, c.NextStep)
	retains := f.Reason == inspection.ReasonSlotAtRisk || f.Reason == inspection.ReasonWALRetained
	switch {
	case inspection.NeedsNewCopy(f.Reason) && e.feed.Status == fsm.ChangefeedRunning:
		c.Command = e.command("changefeed pause")
	case inspection.NeedsNewCopy(f.Reason):
		c.NextStep, c.Command = recopyStep, e.command("changefeed resume")+" --recopy"
	case retains && e.feed.Status == fsm.ChangefeedIsPaused:
		c.Command = e.command("changefeed resume")
	}
	return c
}

// Loss returns the finding that makes resuming the changefeed pointless, or nil. s may be nil.
func (s *Source) Loss() *concern.Concern {
	if s == nil {
		return nil
	}
	for i := range s.Findings {
		if inspection.NeedsNewCopy(s.Findings[i].Reason) {
			return &s.Findings[i]
		}
	}
	return nil
}
