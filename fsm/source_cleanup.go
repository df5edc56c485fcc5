package fsm

import (
	"slices"
	"strings"
)

// A PostgreSQL source keeps a replication slot for each changefeed. A slot that no changefeed refers to is never dropped, and
// retains WAL until the source's disk is full. Agents create and drop slots outside the log, and they or the leader may crash at
// any point.
//
// The changefeed's row therefore exists for longer than its slot. The row is created before an agent creates the
// slot, and is deleted only after an agent has dropped it. A new leader can thus always find the slots that need cleaning up:
//
//	ReserveChangefeed -> creating -> CommitChangefeed -> running -> RemoveChangefeed -> removing -> CleanupDone
//	                         \------------------- CleanupAbort -------------------------^
//
// A slot's name is derived from the changefeed's name. Keeping the row therefore also prevents a new changefeed of that name from
// using a slot that is about to be dropped.

// HasSlot reports whether a source keeps a replication slot for each changefeed.
func HasSlot(source string) bool { return strings.HasPrefix(source, "postgres://") }

// maxFormerSources bounds the size of a changefeed's row.
const maxFormerSources = 16

// Cleanup is what the removal of a changefeed needs to know. It is zero below level 3.
type Cleanup struct {
	// FormerSources are the replaced source URIs that may still hold a slot, newest first, separated by NUL bytes. A
	// slice would make Changefeed incomparable.
	FormerSources string
	// KeepSlot lets the removal finish without dropping any slot.
	KeepSlot bool
}

// SlotSources lists the sources that may hold a slot of the changefeed, the current one first.
func (f *Changefeed) SlotSources() []string {
	sources := append([]string{f.Source}, strings.Split(f.Cleanup.FormerSources, "\x00")...)
	return slices.DeleteFunc(sources, func(uri string) bool { return !HasSlot(uri) })
}

// rememberSource is called before next replaces the source. The old slot is not dropped then: both URIs may name one
// database, or the update may be reverted.
func (f *Changefeed) rememberSource(next string) {
	former := slices.DeleteFunc(f.SlotSources(), func(uri string) bool { return uri == next })
	f.Cleanup.FormerSources = strings.Join(former[:min(len(former), maxFormerSources)], "\x00")
}

func (d *data) needsCleanup(feed Changefeed) bool {
	return d.cleansUpSources() && !feed.Cleanup.KeepSlot && len(feed.SlotSources()) > 0
}

// AwaitsCleanup reports whether only the slot is left of a removed changefeed.
func (d *data) AwaitsCleanup(feed Changefeed) bool {
	for range d.Tables(feed.ID) {
		return false
	}
	return feed.Status == ChangefeedIsRemoving
}

// ReserveChangefeed takes a changefeed's name before its slot is created. It is rejected whenever Create would be.
type ReserveChangefeed struct{ Create CreateChangefeed }

func (m *ReserveChangefeed) apply(s *State, x entryContext) Verdict {
	if v := m.Create.admissible(s, 0); !v.OK() {
		return v
	}
	s.meta.LastChangefeed++
	feed := Changefeed{
		ID: s.meta.LastChangefeed, Name: m.Create.Name, Status: ChangefeedIsCreating, Source: m.Create.Source, Sink: m.Create.Sink,
		SinkFenced: m.Create.SinkFenced, SinkMaxWriteMS: m.Create.SinkMaxWriteMS, CreatedAt: x.index, StatusAt: x.index, StatusBy: x.by,
		Placement: m.Create.Placement,
	}
	s.setChangefeed(feed)
	return accepted(feedFacts(feed))
}

// CommitChangefeed starts a reserved changefeed whose slot exists.
type CommitChangefeed struct {
	ID     ChangefeedID
	Create CreateChangefeed
}

func (m *CommitChangefeed) apply(s *State, x entryContext) Verdict {
	if v := m.Create.admissible(s, m.ID); !v.OK() {
		return v
	}
	if _, reserved := s.Changefeed(m.Create.Name); !reserved {
		return rejected(UnknownChangefeed, Facts{Changefeed: m.Create.Name})
	}
	return m.Create.create(s, m.ID, x)
}

// CleanupStep is the kind of an AdvanceCleanup.
type CleanupStep uint8

// The steps.
const (
	// CleanupAbort removes a changefeed that is still only reserved. After it, a delayed commit is rejected.
	CleanupAbort CleanupStep = iota + 1
	// CleanupFailed records why the slot could not be dropped.
	CleanupFailed
	// CleanupDone deletes the changefeed, whose slots are gone.
	CleanupDone
)

// AdvanceCleanup records the leader's progress in dropping a changefeed's slots.
type AdvanceCleanup struct {
	ID             ChangefeedID
	Step           CleanupStep
	Reason, Detail string
}

func (m *AdvanceCleanup) apply(s *State, x entryContext) Verdict {
	feed, ok := s.ChangefeedByID(m.ID)
	switch {
	case !ok:
		return rejected(UnknownChangefeed, Facts{ChangefeedID: m.ID})
	case m.Step == CleanupAbort && feed.Status == ChangefeedIsCreating:
		s.startRemoval(feed, x)
	case m.Step == CleanupFailed && s.AwaitsCleanup(feed):
		feed.Reason, feed.Detail = truncateUTF8(m.Reason), truncateUTF8(m.Detail)
		s.setChangefeed(feed)
	case m.Step == CleanupDone && s.AwaitsCleanup(feed):
		s.dropChangefeed(feed)
	default:
		return rejected(ChangefeedExists, feedFacts(feed))
	}
	return accepted(feedFacts(feed))
}

// AbandonChangefeed removes a changefeed without dropping its slots. It also completes a removal that is under way.
type AbandonChangefeed struct {
	Name string
	// ID, unless zero, must be the changefeed's.
	ID ChangefeedID
}

func (m *AbandonChangefeed) apply(s *State, x entryContext) Verdict {
	feed, ok := s.Changefeed(m.Name)
	if !ok || (m.ID != 0 && m.ID != feed.ID) {
		return rejected(UnknownChangefeed, Facts{Changefeed: m.Name, ChangefeedID: m.ID})
	}
	feed.Cleanup.KeepSlot = true
	s.startRemoval(feed, x)
	return accepted(feedFacts(feed))
}
