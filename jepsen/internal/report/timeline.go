package report

import (
	"slices"
	"strconv"

	"github.com/weir-project/weir/jepsen/internal/evidence"
)

// timeline is the input of page.js. Times are microseconds since the start of the run. Tuples are flattened into number
// lists to save space.
type timeline struct {
	Title string `json:"title"`
	// Length is the run's duration. From and To are the initial viewport.
	Length int64 `json:"length"`
	From   int64 `json:"from"`
	To     int64 `json:"to"`
	// Epochs is the generation prefix common to all epochs, which rows omit.
	Epochs      string          `json:"epochs"`
	Nodes       []nodeRow       `json:"nodes"`
	Servers     []string        `json:"servers"`
	Leaders     []leaderBar     `json:"leaders"`
	Faults      []faultBar      `json:"faults"`
	Barriers    []barrierRow    `json:"barriers"`
	Dispatchers []dispatcherRow `json:"dispatchers"`
	Marks       []mark          `json:"marks"`
}

// mark is a bookmark on the timeline.
type mark struct {
	At   int64  `json:"at"`
	Text string `json:"text"`
	// Broken is set for a violation.
	Broken bool `json:"broken"`
}

type faultBar struct {
	From    int64    `json:"from"`
	To      int64    `json:"to"`
	Kind    string   `json:"kind"`
	Family  string   `json:"family"`
	Targets []string `json:"targets"`
	Text    string   `json:"text"`
}

type leaderBar struct {
	From   int64  `json:"from"`
	To     int64  `json:"to"`
	Server string `json:"server"`
	Term   uint64 `json:"term"`
}

// timelineBuilder builds the timeline of a run.
type timelineBuilder struct {
	run   *Run
	nodes []string
	// detail lists the time windows around violations, in which nothing is aggregated.
	detail []span
	// named lists the dispatchers named in violations.
	named []uint64
}

type span struct{ from, to int64 }

func (s span) holds(at int64) bool { return s.from <= at && at <= s.to }

// at converts a CLOCK_BOOTTIME value to timeline time: microseconds since the start of the run.
func (tb *timelineBuilder) at(instant int64) int64 {
	return (min(max(instant, tb.run.Begin), tb.run.End) - tb.run.Begin) / 1000
}

// node returns a node's index.
func (tb *timelineBuilder) node(name string) int64 { return int64(slices.Index(tb.nodes, name)) }

func draw(r *Run, violations []*violation) *timeline {
	tb := &timelineBuilder{run: r, nodes: r.Nodes()}
	t := &timeline{Title: r.Summary.Run, Length: tb.at(r.End), To: tb.at(r.End), Servers: r.Servers(), Epochs: generation(r.Agents)}
	for _, v := range violations {
		tb.named = append(tb.named, v.dispatchers...)
		if v.At == 0 {
			continue
		}
		t.Marks = append(t.Marks, mark{At: tb.at(v.At), Text: v.Text, Broken: true})
		seen := slices.ContainsFunc(tb.detail, func(s span) bool { return s.holds(v.At) })
		if !seen && len(tb.detail) < maxDetailWindows {
			tb.detail = append(tb.detail, span{v.At - before, v.At + after})
		}
	}
	if len(tb.detail) > 0 {
		t.From, t.To = tb.at(tb.detail[0].from), tb.at(tb.detail[0].to)
	}
	t.Faults, t.Leaders = tb.faults(), tb.leaders()
	t.Nodes, t.Barriers = tb.nodeRows(), tb.barriers()
	t.Dispatchers = tb.dispatchers()
	if m, ok := tb.closestHandover(); ok && len(t.Marks) == 0 {
		t.Marks = append(t.Marks, m)
	}
	return t
}

// before and after bound the detail window around a violation.
const before, after = 2_500_000_000, 1_500_000_000

// maxDetailWindows limits the windows that keep every call.
const maxDetailWindows = 5

// generation returns the generation prefix common to all epochs, or "".
func generation(agents *evidence.Agents) string {
	if len(agents.Calls) == 0 {
		return ""
	}
	high := agents.Calls[0].Epoch.Generation()
	for i := range agents.Calls {
		if agents.Calls[i].Epoch.Generation() != high {
			return ""
		}
	}
	if high == 0 {
		return ""
	}
	return strconv.FormatUint(high, 10) + "."
}

func (tb *timelineBuilder) faults() []faultBar {
	list := []faultBar{}
	for i := range tb.run.Faults {
		f := &tb.run.Faults[i]
		end := f.Mended
		if end == 0 {
			end = tb.run.End
		}
		list = append(list, faultBar{tb.at(f.Begun), tb.at(end), f.Kind, string(f.Family), f.Targets, describeFault(f)})
	}
	return list
}

// leaders merges status samples into one bar per leader term. Leaderless bars have no server.
func (tb *timelineBuilder) leaders() []leaderBar {
	list := []leaderBar{}
	for _, s := range tb.run.States {
		if n := len(list); n == 0 || list[n-1].Server != s.Leader || list[n-1].Term != s.Term {
			list = append(list, leaderBar{From: tb.at(s.At), Server: s.Leader, Term: s.Term})
		}
	}
	for i := range list {
		list[i].To = tb.at(tb.run.End)
		if i+1 < len(list) {
			list[i].To = list[i+1].From
		}
	}
	return list
}
