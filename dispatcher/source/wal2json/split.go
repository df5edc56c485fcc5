package wal2json

import (
	"context"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// MaxSplit is the maximum number of spans that SplitKeys supports.
const MaxSplit = changelog.MaxSplit

// SplitKeys returns k-1 sorted keys that split a table into k spans with similar numbers of distinct keys in the log. It
// uses a bounded, deterministic sample, so the same log gives the same result. It fails if there are fewer than k distinct
// keys.
func SplitKeys(ctx context.Context, uri string, table dispatcher.TableName, k int) ([]string, error) {
	if k < 1 || k > MaxSplit {
		return nil, &dispatcher.StopError{
			Reason:   ReasonTooFewKeys,
			Text:     fmt.Sprintf("cannot split %s into %d spans", table, k),
			NextStep: fmt.Sprintf("choose 1 to %d", MaxSplit),
		}
	}
	s := changelog.NewSample()
	rows := 0
	err := eachLine(ctx, uri, func(g *log, l *changelog.Line) error {
		if !l.IsOf(table) || l.Action == "T" {
			return nil
		}
		decoded, p := changelog.DecodeRow(l)
		if p != nil {
			return g.Stop(*p)
		}
		rows++
		if l.Action != "I" {
			s.Add(decoded.Old.Bytes)
		}
		if l.Action != "D" {
			s.Add(decoded.Now.Bytes)
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case rows == 0:
		return nil, &dispatcher.StopError{
			Reason:   ReasonUnknownTable,
			Text:     fmt.Sprintf("the log %s has no row of table %s", uri, table),
			NextStep: "check the name and give it as SCHEMA.NAME",
		}
	case s.Len() < k:
		return nil, &dispatcher.StopError{
			Reason:   ReasonTooFewKeys,
			Text:     fmt.Sprintf("table %s has %d distinct keys in the log, too few for %d spans", table, s.Len(), k),
			NextStep: "use fewer spans",
		}
	}
	return s.Quantiles(k), nil
}

// Spans returns the spans that the sorted split keys delimit.
func Spans(splitKeys []string) []fsm.Span {
	spans := make([]fsm.Span, 0, len(splitKeys)+1)
	start := ""
	for _, key := range splitKeys {
		spans = append(spans, fsm.Span{Start: start, End: key})
		start = key
	}
	return append(spans, fsm.Span{Start: start})
}
