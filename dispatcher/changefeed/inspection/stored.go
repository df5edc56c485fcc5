package inspection

import (
	"encoding/json"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/concern"
)

// A new leader needs one or more reconciliations to find what its predecessor had reported, and must not call the changefeed ok meanwhile.
// The first findings are therefore stored with the reconciliations' other state, in [fsm.Catalog.Cursor]. That is a JSON object, whose
// unknown keys the agents of every release ignore. The findings come first, so that a healthy changefeed's cursor need not be parsed.

const (
	findingsPrefix = `{"findings":`
	// maxStoredBytes is within what the agents leave of [fsm.MaxCatalogCursor].
	maxStoredBytes = 4 << 10
)

type storedFinding struct {
	Reason      string `json:"reason"`
	NeedsAction bool   `json:"needs_action,omitempty"`
	Schema      string `json:"schema,omitempty"`
	Table       string `json:"table,omitempty"`
	SinceMS     int64  `json:"since_ms"`
	Detail      string `json:"detail"`
	NextStep    string `json:"next_step,omitempty"`
	Command     string `json:"command,omitempty"`
	Statement   string `json:"statement,omitempty"`
}

// SplitCursor returns the findings that are stored in a cursor, and the agents' part of it.
func SplitCursor(cursor string) (findings []concern.Concern, rest string) {
	text, found := strings.CutPrefix(cursor, findingsPrefix)
	if !found {
		return nil, cursor
	}
	var stored []storedFinding
	decoder := json.NewDecoder(strings.NewReader(text))
	if decoder.Decode(&stored) != nil {
		return nil, cursor
	}
	for _, s := range stored {
		findings = append(findings, concern.Concern{
			Reason: s.Reason, NeedsAction: s.NeedsAction, Table: fsm.TableRef{Schema: s.Schema, Name: s.Table}, SinceMS: s.SinceMS,
			Detail: s.Detail, NextStep: s.NextStep, Command: s.Command, Statement: s.Statement,
		})
	}
	if members, found := strings.CutPrefix(text[decoder.InputOffset():], ","); found {
		rest = "{" + members
	}
	return findings, rest
}

// JoinCursor is the inverse of [SplitCursor]. It keeps as many findings as fit, and at least one.
func JoinCursor(findings []concern.Concern, rest string) string {
	if len(findings) == 0 {
		return rest
	}
	room := min(maxStoredBytes, fsm.MaxCatalogCursor-len(rest)-len(findingsPrefix+"[]}"))
	first := findings[0]
	if len(encodeFinding(&first)) > room { // a truncated statement could do harm
		first.Detail, first.NextStep = "a former leader has reported this", "Wait for the next reconciliation, which has the details."
		first.Command, first.Statement = "", ""
	}
	list := []byte(encodeFinding(&first))
	for _, f := range findings[1:] {
		if next := "," + encodeFinding(&f); len(list)+len(next) <= room {
			list = append(list, next...)
		}
	}
	end := "}"
	if rest != "" {
		end = "," + strings.TrimPrefix(rest, "{")
	}
	return findingsPrefix + "[" + string(list) + "]" + end
}

func encodeFinding(f *concern.Concern) string {
	text, _ := json.Marshal(storedFinding{ // it cannot fail for these types
		Reason: f.Reason, NeedsAction: f.NeedsAction, Schema: f.Table.Schema, Table: f.Table.Name, SinceMS: f.SinceMS,
		Detail: f.Detail, NextStep: f.NextStep, Command: f.Command, Statement: f.Statement,
	})
	return string(text)
}
