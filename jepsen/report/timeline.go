package report

import (
	"slices"
	"strconv"

	"github.com/weir-project/weir/jepsen/evidence"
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
	Plots       []plot          `json:"plots"`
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

// drawer makes a timeline of a run.
type drawer struct {
	run   *Run
	nodes []string
	// sharp lists the detail windows, in which nothing is aggregated.
	sharp []span
	// named lists the dispatchers named in violations.
	named []uint64
}

type span struct{ from, to int64 }

func (s span) holds(at int64) bool { return s.from <= at && at <= s.to }

// at converts a CLOCK_BOOTTIME value to timeline time.
func (d *drawer) at(instant int64) int64 {
	return (min(max(instant, d.run.Begin), d.run.End) - d.run.Begin) / 1000
}

// node returns a node's index.
func (d *drawer) node(name string) int64 { return int64(slices.Index(d.nodes, name)) }

func draw(r *Run, breaks []*violation) *timeline {
	d := &drawer{run: r, nodes: r.Nodes()}
	t := &timeline{Title: r.Summary.Run, Length: d.at(r.End), To: d.at(r.End), Servers: r.Servers(), Epochs: generation(r.Agents)}
	for _, b := range breaks {
		d.named = append(d.named, b.dispatchers...)
		if b.At == 0 {
			continue
		}
		t.Marks = append(t.Marks, mark{At: d.at(b.At), Text: b.Text, Broken: true})
		seen := slices.ContainsFunc(d.sharp, func(s span) bool { return s.holds(b.At) })
		if !seen && len(d.sharp) < maxDetailWindows {
			d.sharp = append(d.sharp, span{b.At - before, b.At + after})
		}
	}
	if len(d.sharp) > 0 {
		t.From, t.To = d.at(d.sharp[0].from), d.at(d.sharp[0].to)
	}
	t.Faults, t.Leaders = d.faults(), d.leaders()
	t.Nodes, t.Barriers = d.nodeRows(), d.barriers()
	t.Dispatchers = d.dispatchers()
	t.Plots = d.plots()
	if m, ok := d.narrowest(); ok && len(t.Marks) == 0 {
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

func (d *drawer) faults() []faultBar {
	list := []faultBar{}
	for i := range d.run.Faults {
		f := &d.run.Faults[i]
		end := f.Mended
		if end == 0 {
			end = d.run.End
		}
		list = append(list, faultBar{d.at(f.Begun), d.at(end), f.Kind, string(f.Family), f.Targets, describeFault(f)})
	}
	return list
}

// leaders merges status samples into one bar per leader term. Leaderless bars have no server.
func (d *drawer) leaders() []leaderBar {
	list := []leaderBar{}
	for _, s := range d.run.States {
		if n := len(list); n == 0 || list[n-1].Server != s.Leader || list[n-1].Term != s.Term {
			list = append(list, leaderBar{From: d.at(s.At), Server: s.Leader, Term: s.Term})
		}
	}
	for i := range list {
		list[i].To = d.at(d.run.End)
		if i+1 < len(list) {
			list[i].To = list[i+1].From
		}
	}
	return list
}
