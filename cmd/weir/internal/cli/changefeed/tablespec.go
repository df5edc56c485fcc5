package changefeed

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/cli/cluster"
	"github.com/weir-project/weir/dispatcher/changefeed/tablepattern"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/position"
)

// startNow is the --start value that skips the initial copy.
const startNow = "now"

// existingRows is the value of --existing-rows.
type existingRows string

func (e existingRows) encode() weirv1.ExistingRows {
	return map[existingRows]weirv1.ExistingRows{
		"replace": weirv1.ExistingRows_EXISTING_ROWS_REPLACE, "merge": weirv1.ExistingRows_EXISTING_ROWS_MERGE,
	}[e]
}

// parseTables reads the flags that changefeed create and table add share.
func parseTables(texts []string, startText string, unseen bool) (*weirv1.AddTablesRequest, error) {
	req := &weirv1.AddTablesRequest{Validation: weirv1.Validation_VALIDATION_STRICT}
	switch start, err := call.ParsePosition("--start", startText); {
	case startText == startNow:
		req.Start, req.StartMode = position.Encode(fsm.Position{}), weirv1.StartMode_START_MODE_NOW
	case err != nil:
		return nil, err
	case start == fsm.Position{}:
		req.Start, req.StartMode = position.Encode(start), weirv1.StartMode_START_MODE_COPY
	default:
		req.Start = position.Encode(start)
	}
	if unseen {
		req.Validation = weirv1.Validation_VALIDATION_ALLOW_MISSING
	}
	for _, text := range SplitTableSpecs(texts) {
		table, err := parseTable(text)
		if err != nil {
			return nil, err
		}
		req.Tables = append(req.Tables, table)
	}
	return req, nil
}

// countAdded describes how many tables the log entry at index added. Only for patterns does that need the cluster.
func countAdded(ctx context.Context, x *call.Call, changefeed string, texts []string, index uint64) string {
	if !slices.ContainsFunc(texts, tablepattern.IsPattern) {
		return call.Count(len(SplitTableSpecs(texts)), "table")
	}
	tables, _ := x.API.Tables(ctx, changefeed, nil) // the request has succeeded either way
	tables = slices.DeleteFunc(tables, func(t *weirv1.Table) bool { return t.GetCreatedAt() != index })
	if len(tables) == 0 {
		return "the matching tables"
	}
	return call.Count(len(tables), "table")
}

// parseTable reads NAME[,split=K][,at=KEY:KEY...]. Commas and colons inside brackets or quotes belong to a key.
func parseTable(text string) (*weirv1.TableSpec, error) {
	parts := cluster.SplitOutside(text, ',')
	if parts[0] == "" {
		return nil, call.Usage("--table %q is invalid", text).
			Because("the name is missing").
			Next("use NAME[,split=K][,at=KEY:KEY...]")
	}
	table := &weirv1.TableSpec{Name: parts[0]}
	for _, option := range parts[1:] {
		name, value, ok := strings.Cut(option, "=")
		switch {
		case ok && name == "split":
			k, err := strconv.ParseInt(value, 10, 32)
			if err != nil || k < 1 || k > wal2json.MaxSplit {
				return nil, call.Usage("--table %q is invalid", text).Next("use a number of spans from 1 to %d", wal2json.MaxSplit)
			}
			table.SplitCount = uint32(k)
		case ok && name == "at":
			table.SplitAt = cluster.TextKeys(cluster.SplitOutside(value, ':'))
		default:
			return nil, call.Usage("--table %q has the unknown option %q", text, option).
				Next("use split=K or at=KEY:KEY... (composite keys in parentheses)")
		}
	}
	if table.GetSplitCount() > 0 && len(table.GetSplitAt()) > 0 {
		return nil, call.Usage("--table %q is invalid", text).Next("use split= or at=, not both")
	}
	return table, nil
}
