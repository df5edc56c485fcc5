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
	// Events lists nearby events of the dispatchers, requests and nodes that Text names.
	Events []event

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
			v := &violation{Check: report.Check, Text: text}
			if i < len(report.Instants) {
				v.At = report.Instants[i]
			}
			list = append(list, v)
		}
	}
	for _, text := range r.Summary.Violations {
		list = append(list, &violation{Check: "runner", Text: text})
	}
	requests := byRequest(r.Operations)
	for _, v := range list {
		v.parseSubjects(r)
		if v.At == 0 {
			v.inferTime(requests)
		}
	}
	slices.SortStableFunc(list, func(a, v *violation) int {
		if (a.At == 0) != (v.At == 0) {
			return cmp.Compare(v.At, a.At)
		}
		return cmp.Compare(a.At, v.At)
	})
	for i, v := range list {
		if i < maxDetailed && v.At != 0 {
			v.Events = eventsAround(r, v, requests)
		}
		v.Text = relativeTimes(r, v.Text)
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
func (v *violation) parseSubjects(r *Run) {
	for _, m := range namesDispatcher.FindAllStringSubmatch(v.Text, -1) {
		if id, err := strconv.ParseUint(m[1], 10, 64); err == nil && !slices.Contains(v.dispatchers, id) {
			v.dispatchers = append(v.dispatchers, id)
		}
	}
	for _, m := range namesRequest.FindAllStringSubmatch(v.Text, -1) {
		if !slices.Contains(v.requests, m[1]) {
			v.requests = append(v.requests, m[1])
		}
	}
	known := r.Nodes()
	for _, word := range words.FindAllString(strings.ReplaceAll(v.Text, "/", " "), -1) {
		if slices.Contains(known, word) && !slices.Contains(v.nodes, word) {
			v.nodes = append(v.nodes, word)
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

// inferTime sets At to the latest return time of the requests that the violation names. It is for checkers that record no time.
func (v *violation) inferTime(requests map[string][]*history.Operation) {
	for _, id := range v.requests {
		for _, op := range requests[id] {
			v.At = max(v.At, op.Return)
		}
	}
}
