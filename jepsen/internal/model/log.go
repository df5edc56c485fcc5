package model

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"iter"

	"github.com/weir-project/weir/jepsen/internal/jsonfile"
)

// Entry is a log entry as `weir log show -o json` prints it.
type Entry struct {
	Index    uint64    `json:"index"`
	Term     uint64    `json:"term"`
	Kind     string    `json:"kind"`
	Commands []Command `json:"commands,omitempty"`
}

// Command is one command of an Entry.
type Command struct {
	Kind      string   `json:"kind"`
	Fields    []string `json:"fields,omitempty"`
	By        string   `json:"by,omitempty"`
	RequestID string   `json:"request_id,omitempty"`
	// RequestTimeMS is the log time that the client stamped the request with.
	RequestTimeMS uint64 `json:"request_time_ms,omitempty"`
	// StampedTerm is the proposer's term, if it differs from the entry's.
	StampedTerm uint64 `json:"stamped_term,omitempty"`
}

// Condense converts the JSON document of `weir log show` to one line per entry.
func Condense(document io.Reader, lines io.Writer) error {
	in, out := json.NewDecoder(bufio.NewReaderSize(document, 1<<20)), bufio.NewWriterSize(lines, 1<<20)
	for _, want := range []json.Token{json.Delim('{'), "entries", json.Delim('[')} {
		if got, err := in.Token(); err != nil || got != want {
			return fmt.Errorf("read the printed log: %v instead of %v: %w", got, want, err)
		}
	}
	encoder := json.NewEncoder(out)
	for in.More() {
		var e Entry
		if err := in.Decode(&e); err != nil {
			return fmt.Errorf("read the printed log: %w", err)
		}
		if err := encoder.Encode(&e); err != nil {
			return fmt.Errorf("write the log: %w", err)
		}
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write the log: %w", err)
	}
	return nil
}

// Read yields the entries of a file written by Condense. It stops after yielding an error.
func Read(path string) iter.Seq2[*Entry, error] { return jsonfile.Lines[*Entry](path) }
