package history

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/clip"
)

const (
	// A concern has ended once it is missing from endedAfter observations in a row. A new leader needs time to find its
	// predecessor's concerns again, for example by inspecting the sources, so it waits longer for those.
	endedAfter          = 2
	inheritedEndedAfter = 6
	// maxOpenBytes bounds the encoded open concerns. Those beyond it, or beyond maxSimilar, are recorded when others have ended.
	maxOpenBytes = 256 << 10
)

type concernKey struct{ reason, subject string }

func keyOf(reason, subject string) concernKey {
	return concernKey{clip.Text(reason, maxName), clip.Text(subject, maxText)}
}

type openConcern struct {
	*weirv1.Concern
	patience  int   // observations from which it must still be missing
	missingMS int64 // when it was first missing, or 0
	// begunMS is the time of its first event. The concern's own date may be older, as for a series of failures that has had good spells.
	begunMS int64
}

// concernTracker turns successive lists of concerns into the events of their beginnings and ends. It stores the open concerns
// whenever they change, so that the next leader neither repeats a beginning nor misses an end.
type concernTracker struct {
	term uint64
	open map[concernKey]*openConcern
}

// update takes the concerns at nowMS. The previous observation was at previousMS.
func (t *concernTracker) update(s *store, meta fsm.Meta, current []*weirv1.Concern, previousMS, nowMS int64) []*event {
	latest := s.snapshot()[concernStream].latest
	if t.term != meta.Term {
		t.term, t.open = meta.Term, decodeConcerns(latest)
	}
	for _, c := range t.open {
		c.patience--
		c.missingMS = cmp.Or(c.missingMS, nowMS)
	}
	events := t.begin(current, previousMS, nowMS)
	var list weirv1.ListConcernsResponse
	for k, c := range t.open {
		if c.patience > 0 {
			list.Concerns = append(list.Concerns, c.Concern)
			continue
		}
		delete(t.open, k)
		e := concernEvent(c.Concern, kindResolved, c.missingMS)
		e.Summary = "Ended after " + duration(c.missingMS-c.begunMS) + ": " + e.GetSummary()
		events = append(events, e)
	}
	if len(events) == 0 {
		return nil
	}
	r := &record{stream: concernStream, key: key{nowMS, meta.Index}, index: meta.Index}
	if latest != nil { // it must supersede the last list even if that is from before a restore
		r.index = max(r.index, latest.index+1)
	}
	r.payload, _ = proto.Marshal(&list) // fails only for invalid UTF-8, which brief removes
	s.add(r)
	return events
}

// begin marks the current concerns as present, and returns events for those that are new or have become more severe.
func (t *concernTracker) begin(current []*weirv1.Concern, previousMS, nowMS int64) (events []*event) {
	like := func(c *weirv1.Concern) similarity {
		return similarity{reason: c.GetReason(), changefeed: c.GetChangefeed(), group: c.GetGroup()}
	}
	size, similar := 0, map[similarity]int{}
	for _, c := range t.open {
		size += proto.Size(c.Concern)
		similar[like(c.Concern)]++
	}
	for _, c := range current {
		k := keyOf(c.GetReason(), c.GetSubject())
		open := t.open[k]
		switch {
		case open == nil && (size >= maxOpenBytes || similar[like(c)] >= maxSimilar):
			continue
		case open == nil:
			open = &openConcern{Concern: brief(c, nowMS)}
			t.open[k] = open
			size += proto.Size(open.Concern)
			similar[like(c)]++
			// An older start may precede the end of the same concern, and the events would then be out of order.
			open.begunMS = max(open.GetSinceUnixMs(), previousMS)
			events = append(events, beginning(c, open.begunMS))
		case c.GetSeverity() > open.GetSeverity():
			open.Severity = c.GetSeverity()
			events = append(events, beginning(c, nowMS))
		}
		open.patience, open.missingMS = endedAfter, 0
	}
	return events
}

// brief returns what is needed to recognize a concern and to describe its end.
func brief(c *weirv1.Concern, nowMS int64) *weirv1.Concern {
	k, e := keyOf(c.GetReason(), c.GetSubject()), concernEvent(c, kindConcern, nowMS)
	cleanEvent(e)
	out := &weirv1.Concern{
		Reason: k.reason, Subject: k.subject, Severity: c.GetSeverity(), SinceUnixMs: min(cmp.Or(c.GetSinceUnixMs(), nowMS), nowMS),
		Summary: e.GetSummary(), Changefeed: e.GetChangefeed(), Group: e.GetGroup(), Node: e.GetNode(), Server: e.GetServer(),
	}
	if t := c.GetTable(); t != nil {
		out.Table = &weirv1.TableRef{Schema: clip.Text(t.GetSchema(), maxName), Name: clip.Text(t.GetName(), maxName)}
	}
	return out
}

func concernEvent(c *weirv1.Concern, kind string, unixMS int64) *event {
	return &event{
		UnixMs: unixMS, Kind: kind, Reason: c.GetReason(), Summary: c.GetSummary(),
		Changefeed: c.GetChangefeed(), Group: c.GetGroup(), Table: tableName(c.GetTable()), Node: c.GetNode(), Server: c.GetServer(),
	}
}

func beginning(c *weirv1.Concern, unixMS int64) *event {
	e := concernEvent(c, kindConcern, unixMS)
	steps := []string{c.GetNextStep()}
	if c.GetStatement() != "" {
		steps = append(steps, "Statement:", c.GetStatement())
	}
	if c.GetCommand() != "" {
		steps = append(steps, "Command:", c.GetCommand())
	}
	e.Severity, e.Cause, e.Index, e.NextStep = c.GetSeverity(), c.GetCause(), c.GetIndex(), strings.Join(steps, " ")
	return e
}

func decodeConcerns(r *record) map[concernKey]*openConcern {
	open := map[concernKey]*openConcern{}
	var list weirv1.ListConcernsResponse
	if r == nil || proto.Unmarshal(r.payload, &list) != nil {
		return open
	}
	for _, c := range list.GetConcerns() {
		open[concernKey{c.GetReason(), c.GetSubject()}] = &openConcern{Concern: c, patience: inheritedEndedAfter, begunMS: c.GetSinceUnixMs()}
	}
	return open
}

// decodedConcerns caches the contents of one record.
type decodedConcerns struct {
	from *record
	open map[concernKey]*openConcern
}

// ConcernSince returns when a concern began, if any leader has recorded its beginning and none its end.
func (r *Recorder) ConcernSince(reason, subject string) (unixMS int64, ok bool) {
	latest, decoded := r.store.snapshot()[concernStream].latest, r.decoded.Load()
	if decoded == nil || decoded.from != latest {
		decoded = &decodedConcerns{latest, decodeConcerns(latest)}
		r.decoded.Store(decoded)
	}
	c, ok := decoded.open[keyOf(reason, subject)]
	if !ok {
		return 0, false
	}
	return c.GetSinceUnixMs(), true
}

// Date is the one place that dates concerns. The rules give the beginning that their evidence shows, but that moves: old failures are
// evicted, ages are measured again, and a new leader has seen nothing. So the first date stays for as long as the concern lasts.
func (r *Recorder) Date(c *weirv1.Concern) {
	if recordedMS, open := r.ConcernSince(c.GetReason(), c.GetSubject()); open {
		c.SinceUnixMs = recordedMS
		return
	}
	if c.GetSinceUnixMs() != 0 && r.dir != "" { // without rounds, no date would be forgotten
		first, _ := r.firstDates.LoadOrStore(keyOf(c.GetReason(), c.GetSubject()), min(c.GetSinceUnixMs(), r.host.Wall()))
		c.SinceUnixMs, _ = first.(int64)
	}
}

// forgetDates keeps only those of the current concerns, which the history may have no room for.
func (r *Recorder) forgetDates(current []*weirv1.Concern) {
	keep := map[any]bool{}
	for _, c := range current {
		keep[keyOf(c.GetReason(), c.GetSubject())] = true
	}
	for key := range r.firstDates.Range {
		if !keep[key] {
			r.firstDates.Delete(key)
		}
	}
}
