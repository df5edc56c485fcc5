package report

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/jepsen/history"
)

// violation is a checker's finding with its context.
type violation struct {
	Check, Text string
	// At is the time of the violation, or 0 if unknown.
	At int64
	// Story lists nearby events of the dispatchers, requests and nodes that Text names.
	Story []event

	dispatchers []uint64
	requests    []string
	nodes       []string
}

// maxDetailed is the number of violations shown with their events.
const maxDetailed = 10

// violations returns a run's violations in time order, with those of unknown time last.
func violations(r *Run) []*violation {
	var list []*violation
	for _, report := range r.Summary.Reports {
		for i, text := range report.Violations {
			b := &violation{Check: report.Check, Text: text}
			if i < len(report.Instants) {
				b.At = report.Instants[i]
			}
			list = append(list, b)
		}
	}
	for _, text := range r.Summary.Violations {
		list = append(list, &violation{Check: "runner", Text: text})
	}
	requests := byRequest(r.Operations)
	for _, b := range list {
		b.parseSubjects(r)
		if b.At == 0 {
			b.find(requests)
		}
	}
	slices.SortStableFunc(list, func(a, b *violation) int {
		if (a.At == 0) != (b.At == 0) {
			return cmp.Compare(b.At, a.At)
		}
		return cmp.Compare(a.At, b.At)
	})
	for i, b := range list {
		if i < maxDetailed && b.At != 0 {
			b.Story = eventsAround(r, b, requests)
		}
		b.Text = relativeTimes(r, b.Text)
	}
	return list
}

func byRequest(ops []*history.Operation) map[string][]*history.Operation {
	all := make(map[string][]*history.Operation, len(ops))
	for _, op := range ops {
		all[op.Request] = append(all[op.Request], op)
	}
	return all
}

var (
	namesDispatcher = regexp.MustCompile(`\bdispatcher (\d+)`)
	namesRequest    = regexp.MustCompile(`\brequest ([^\s,;:]+)`)
	instants        = regexp.MustCompile(`\b\d{11,19}\b`)
	durations       = regexp.MustCompile(`\b(\d+(?:\.\d{1,2})?)\d*(ms|µs|s)\b`)
	words           = regexp.MustCompile(`[A-Za-z0-9_.-]+`)
)

// parseSubjects extracts dispatchers, requests and nodes from the text. All checkers name them the same way.
func (b *violation) parseSubjects(r *Run) {
	for _, m := range namesDispatcher.FindAllStringSubmatch(b.Text, -1) {
		if id, err := strconv.ParseUint(m[1], 10, 64); err == nil && !slices.Contains(b.dispatchers, id) {
			b.dispatchers = append(b.dispatchers, id)
		}
	}
	for _, m := range namesRequest.FindAllStringSubmatch(b.Text, -1) {
		if !slices.Contains(b.requests, m[1]) {
			b.requests = append(b.requests, m[1])
		}
	}
	known := r.Nodes()
	for _, word := range words.FindAllString(strings.ReplaceAll(b.Text, "/", " "), -1) {
		if slices.Contains(known, word) && !slices.Contains(b.nodes, word) {
			b.nodes = append(b.nodes, word)
		}
	}
}

// relativeTimes rewrites timestamps in text as offsets from the start of the run, and shortens durations.
func relativeTimes(r *Run, text string) string {
	text = durations.ReplaceAllString(text, "$1 $2")
	return instants.ReplaceAllStringFunc(text, func(digits string) string {
		at, err := strconv.ParseInt(digits, 10, 64)
		if err != nil || at < r.Begin || at > r.End {
			return digits
		}
		return fmt.Sprintf("%.6f s", float64(at-r.Begin)/1e9)
	})
}

// find sets At to the latest return time of the requests that the violation names.
func (b *violation) find(requests map[string][]*history.Operation) {
	for _, id := range b.requests {
		for _, op := range requests[id] {
			b.At = max(b.At, op.Return)
		}
	}
}
