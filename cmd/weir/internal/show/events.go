package show

import (
	"fmt"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// Event is an event of the cluster's history.
type Event struct {
	// Time is in RFC 3339 format.
	Time       string `json:"time"`
	Kind       string `json:"kind"`
	Severity   string `json:"severity"`
	Reason     string `json:"reason"`
	Summary    string `json:"summary"`
	Cause      string `json:"cause"`
	NextStep   string `json:"next_step"`
	By         string `json:"by"`
	Changefeed string `json:"changefeed"`
	Group      string `json:"group"`
	Table      string `json:"table"`
	Node       string `json:"node"`
	Server     string `json:"server"`
	Index      uint64 `json:"index"`
	// Shards are the affected ones, or the first of them.
	Shards []string `json:"shards,omitempty"`
	// Count is the number of similar events that this one stands for, at least 1.
	Count uint32 `json:"count"`
}

// EventRow converts an API event.
func EventRow(e *weirv1.HistoryEvent) Event {
	return Event{
		Time: EventTime(e.GetUnixMs()), Kind: e.GetKind(), Severity: Word(e.GetSeverity().String(), "SEVERITY_"), Reason: e.GetReason(),
		Summary: e.GetSummary(), Cause: e.GetCause(), NextStep: e.GetNextStep(), By: e.GetBy(), Changefeed: e.GetChangefeed(),
		Group: e.GetGroup(), Table: e.GetTable(), Node: e.GetNode(), Server: e.GetServer(), Index: e.GetIndex(), Count: max(e.GetCount(), 1),
		Shards: e.GetShards(),
	}
}

// EventTime formats a time for JSON, or returns "" for zero.
func EventTime(unixMS int64) string {
	return textIf(unixMS != 0, time.UnixMilli(unixMS).UTC().Format("2006-01-02T15:04:05.000Z07:00"))
}

// EventLines lists events under a heading for each day.
func EventLines(events []*weirv1.HistoryEvent, zone *time.Location) (lines []string) {
	var heading string
	for _, e := range events {
		at := time.UnixMilli(e.GetUnixMs()).In(zone)
		if day := at.Format("Monday 2006-01-02 (MST)"); day != heading {
			heading = day
			lines = append(lines, day)
		}
		code := e.GetReason() + textIf(e.GetSeverity() == weirv1.Severity_SEVERITY_ACTION_REQUIRED, ", action required")
		summary := e.GetSummary() + textIf(e.GetBy() != "", " (by "+e.GetBy()+")") + textIf(e.GetReason() != "", " ["+code+"]") +
			textIf(e.GetCount() > 1, fmt.Sprintf(" (and %d similar)", e.GetCount()-1))
		prefix := fmt.Sprintf("%s  %-8s  ", at.Format(time.TimeOnly), e.GetKind())
		indent := strings.Repeat(" ", len(prefix))
		lines = append(lines, Paragraph(prefix, summary)...)
		lines = append(lines, Paragraph(indent+"Shards:    ", strings.Join(e.GetShards(), ", "))...)
		lines = append(lines, Paragraph(indent+"Cause:     ", OneLine(e.GetCause()))...)
		lines = append(lines, Paragraph(indent+"Next step: ", e.GetNextStep())...)
	}
	return lines
}
