package show

import (
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/commandtext"
)

// Record is one log entry.
type Record struct {
	Index    uint64    `json:"index"`
	Term     uint64    `json:"term"`
	Kind     string    `json:"kind"`
	Commands []Command `json:"commands"`
}

// Command is one command of a log entry. Fields lists its non-zero fields as NAME=VALUE.
type Command struct {
	Kind          string   `json:"kind"`
	Fields        []string `json:"fields"`
	By            string   `json:"by"`
	RequestID     string   `json:"request_id"`
	RequestTimeMS uint64   `json:"request_time_ms"`
	WallMS        int64    `json:"wall_ms"`
	// StampedTerm is the proposer's term if it differs from the entry's. Such a command is rejected with STALE_TERM.
	StampedTerm uint64 `json:"stamped_term,omitempty"`
}

// RecordRow converts a log entry.
func RecordRow(index, term uint64, kind string, e fsm.Entry) Record {
	row := Record{Index: index, Term: term, Kind: kind, Commands: []Command{}}
	for _, p := range e.Proposals {
		c := Command{
			Kind: p.Command.Kind().String(), Fields: commandtext.AllFields(p.Command), By: p.By,
			RequestID: string(p.Request), RequestTimeMS: p.RequestTimeMS, WallMS: p.WallMS,
		}
		if p.Term != term {
			c.StampedTerm = p.Term
		}
		row.Commands = append(row.Commands, c)
	}
	return row
}
