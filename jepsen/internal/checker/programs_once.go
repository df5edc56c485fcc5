package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// PeriodSource is the source of the rows that a program's jobs commit.
const PeriodSource = "every"

// Handled is a row that a program has committed for an event or a period.
type Handled struct {
	// Source is the loop that has handled it.
	Source string `json:"source"`
	Key    int    `json:"key"`
	// Number is that of the event, or the end of the period. Only a period has a Start.
	Number int64 `json:"number"`
	Start  int64 `json:"start,omitempty"`
}

// ProgramEvent is an event that each of a program's loops has to handle, or a barrier in their stream.
type ProgramEvent struct {
	Number int64  `json:"number"`
	Key    int    `json:"key"`
	Marker string `json:"marker,omitempty"`
	// Optional is set if its tenant has left.
	Optional bool `json:"optional,omitempty"`
}

// ShardValue is the number of rows with which a shard has arrived at a barrier. Count is 0 for the named shard of one key.
type ShardValue struct {
	Number int   `json:"number"`
	Count  int   `json:"count"`
	Rows   int64 `json:"rows"`
}

func (v ShardValue) has(key int) bool {
	return key == v.Number || (v.Count > 0 && key%v.Count == v.Number)
}

// Tally is the number of rows of one source and key that an action has seen.
type Tally struct {
	Source string `json:"source"`
	Key    int    `json:"key"`
	Rows   int64  `json:"rows"`
}

// Action is a commit of a barrier's action. It has read the store twice, with a pause in between.
type Action struct {
	Barrier string `json:"barrier"`
	// Values has a field "NUMBER/COUNT=ROWS" for each shard.
	Values string     `json:"values"`
	Seen   [2][]Tally `json:"seen"`
	// IsCheckpoint is set if the shards have continued during the action.
	IsCheckpoint bool   `json:"is_checkpoint,omitempty"`
	Token        uint64 `json:"token"`
}

// Ending is what the client of a barrier has learned at last.
type Ending struct {
	Barrier string `json:"barrier"`
	// Completed is false if it was canceled before its action began.
	Completed bool   `json:"completed"`
	Values    string `json:"values,omitempty"`
	// NeedsAction is set if the program had an action by then, and no failover can have lost its commit for good.
	NeedsAction bool `json:"needs_action,omitempty"`
}

// ProgramRecords is the content of a program's stores after its run, and what its clients have seen.
type ProgramRecords struct {
	// Sources are the loops that handle events. StreamSource is the one that finds the markers.
	Sources      []string       `json:"sources"`
	StreamSource string         `json:"stream_source"`
	Events       []ProgramEvent `json:"events"`
	Handled      []Handled      `json:"handled"`
	// Mirrored has the events that nested transactions have committed. It is nil if the program has none.
	Mirrored map[int64]bool `json:"mirrored"`
	// Actions are in the order of their commits.
	Actions []Action `json:"actions"`
	Endings []Ending `json:"endings"`
	// Watermarks are in the order of their reading.
	Watermarks []WatermarkReading `json:"watermarks"`
	// Complete is set if the run has waited for all events, and did not end at an earlier finding.
	Complete bool `json:"complete"`
}

// WatermarkReading has a watermark, and the lowest number of an event that was not handled just afterwards. That is 0 if none is known.
type WatermarkReading struct {
	Watermark int64 `json:"watermark"`
	Unhandled int64 `json:"unhandled,omitempty"`
}

type onceCheck struct {
	*ProgramRecords
	findings []Finding
}

// Once checks that each event, period and action has committed exactly once, and that the values of actions and the watermark describe
// the store. It returns the first finding of each subject.
func Once(records *ProgramRecords) []Finding {
	c := &onceCheck{ProgramRecords: records}
	c.events()
	c.periods()
	c.endings()
	previous := &Action{}
	for i := range c.Actions {
		a := &c.Actions[i]
		c.require(a.Token > previous.Token, "token", "%s has committed with token %d, after one with %d", a.Barrier, a.Token, previous.Token)
		values, err := parseValues(a.Values)
		c.require(err == nil && coverEachKeyOnce(values), "values", "%s does not have one value for each key: %s", a.Barrier, a.Values)
		if a.IsCheckpoint {
			c.checkpoint(a, previous, values)
		} else {
			c.action(a, values)
		}
		previous = a
	}
	var highest int64
	for _, r := range c.Watermarks {
		c.require(r.Watermark >= highest, "watermark", "it went back from %d to %d", highest, r.Watermark)
		c.require(r.Unhandled == 0 || r.Unhandled > r.Watermark, "watermark", "it was %d before event %d was handled", r.Watermark, r.Unhandled)
		highest = r.Watermark
	}
	return c.findings
}

func (c *onceCheck) require(holds bool, subject, format string, args ...any) {
	if !holds && !slices.ContainsFunc(c.findings, func(f Finding) bool { return f.Subject == subject }) {
		c.findings = append(c.findings, Finding{RuleOnce, subject, fmt.Sprintf(format, args...)})
	}
}

func (c *onceCheck) events() {
	times := map[Handled]int{}
	for _, h := range c.Handled {
		if h.Source != PeriodSource {
			times[h]++
			c.require(c.Mirrored == nil || c.Mirrored[h.Number], "event", "event %d has committed without its nested transaction", h.Number)
		}
	}
	for _, e := range c.Events {
		for _, source := range c.Sources {
			h := Handled{Source: source, Key: e.Key, Number: e.Number}
			mayLack := e.Optional || e.Marker != "" || !c.Complete
			c.require(times[h] == 1 || (times[h] == 0 && mayLack), "event", "%s has handled event %d of key %d %d times", source, e.Number, e.Key, times[h])
			delete(times, h)
		}
	}
	c.require(len(times) == 0, "event", "events were handled that nobody has produced: %v", slices.Collect(maps.Keys(times)))
}

func (c *onceCheck) periods() {
	last := map[int]int64{}
	for _, h := range slices.SortedFunc(slices.Values(c.Handled), func(a, b Handled) int { return cmp.Compare(a.Start, b.Start) }) {
		if h.Source == PeriodSource {
			c.require(cmp.Or(last[h.Key], h.Start) == h.Start, "period", "a period of key %d starts at %d, and the one before ends at %d",
				h.Key, h.Start, last[h.Key])
			last[h.Key] = h.Number
		}
	}
}

func (c *onceCheck) endings() {
	committed := map[string]*Action{}
	for i := range c.Actions {
		a := &c.Actions[i]
		c.require(committed[a.Barrier] == nil, "action", "the action of %s has committed twice", a.Barrier)
		committed[a.Barrier] = a
	}
	for _, e := range c.Endings {
		a := committed[e.Barrier]
		c.require(e.Completed || a == nil, "action", "%s was canceled, and its action has committed", e.Barrier)
		c.require(!e.Completed || !e.NeedsAction || a != nil, "action", "%s has completed, and the store lacks its action", e.Barrier)
		if a != nil && e.Values != "" {
			c.require(a.Values == e.Values, "values", "the client of %s got %s, and its action %s", e.Barrier, e.Values, a.Values)
		}
	}
}

// checkpoint requires each value to describe the store at some time between the previous action and this one.
func (c *onceCheck) checkpoint(a, previous *Action, values []ShardValue) {
	for _, v := range values {
		own := func(t Tally) bool { return v.has(t.Key) }
		least, most := rowsOf(previous.Seen[1], own), rowsOf(a.Seen[0], own)
		c.require(least <= v.Rows && v.Rows <= most, "values", "shard %d arrived at %s with %d rows, and the store had %d before and %d afterwards",
			v.Number, a.Barrier, v.Rows, least, most)
	}
}

func (c *onceCheck) action(a *Action, values []ShardValue) {
	c.require(slices.Equal(a.Seen[0], a.Seen[1]), "commit during an action", "the action of %s saw %v and then %v", a.Barrier, a.Seen[0], a.Seen[1])
	for _, v := range values {
		rows := rowsOf(a.Seen[0], func(t Tally) bool { return v.has(t.Key) })
		c.require(rows == v.Rows, "values", "shard %d arrived at %s with %d rows, and the store had %d", v.Number, a.Barrier, v.Rows, rows)
	}
	marker := slices.IndexFunc(c.Events, func(e ProgramEvent) bool { return e.Marker == a.Barrier })
	if marker < 0 {
		return
	}
	for _, v := range values {
		var before int64
		for _, e := range c.Events[:marker] {
			if e.Marker == "" && v.has(e.Key) {
				before++
			}
		}
		rows := rowsOf(a.Seen[0], func(t Tally) bool { return t.Source == c.StreamSource && v.has(t.Key) })
		c.require(rows == before, "place in the stream", "shard %d has %d events before %s, and had handled %d at its action",
			v.Number, before, a.Barrier, rows)
	}
}

func rowsOf(tallies []Tally, counts func(Tally) bool) (rows int64) {
	for _, t := range tallies {
		if counts(t) {
			rows += t.Rows
		}
	}
	return rows
}

func parseValues(text string) (values []ShardValue, err error) {
	for field := range strings.FieldsSeq(text) {
		var v ShardValue
		if _, err := fmt.Sscanf(field, "%d/%d=%d", &v.Number, &v.Count, &v.Rows); err != nil {
			return nil, fmt.Errorf("read the value %s: %w", strconv.Quote(field), err)
		}
		values = append(values, v)
	}
	return values, nil
}

// ProgramKeys is the number of keys in a group with a count, and a multiple of each of its counts.
const ProgramKeys = 24

// coverEachKeyOnce cannot know which tenants a group of named shards had, so it accepts any of them.
func coverEachKeyOnce(values []ShardValue) bool {
	if len(values) > 0 && values[0].Count == 0 {
		return true
	}
	for key := range ProgramKeys {
		if len(slices.DeleteFunc(slices.Clone(values), func(v ShardValue) bool { return !v.has(key) })) != 1 {
			return false
		}
	}
	return true
}
