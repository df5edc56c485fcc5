package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"

	"github.com/weir-project/weir/internal/base/advice"
)

// StateFile is the file in a weir dev directory from which other commands read the server addresses.
const StateFile = "weir-dev.json"

// State is the content of StateFile.
type State struct {
	// PID is the process id of weir dev.
	PID int `json:"pid"`
	// Servers and Raft are the API and Raft addresses, ordered by server name.
	Servers []string `json:"servers"`
	Raft    []string `json:"raft"`
	// HTTP are the addresses of the console and the HTTP API, in the same order.
	HTTP []string `json:"http"`
	// Processes are the children as they were last started.
	Processes []ProcessState `json:"processes"`
}

// ProcessState is one child.
type ProcessState struct {
	Name string `json:"name"`
	Role string `json:"role"`
	PID  int    `json:"pid"`
	Log  string `json:"log"`
}

// ReadState reads the state file in dir.
func ReadState(dir string) (State, error) {
	raw, err := os.ReadFile(filepath.Join(dir, StateFile))
	if errors.Is(err, os.ErrNotExist) {
		return State{}, fmt.Errorf("%s not found", StateFile)
	}
	if err != nil {
		return State{}, err
	}
	var s State
	if err := json.Unmarshal(raw, &s); err != nil || len(s.Servers) == 0 || len(s.Servers) != len(s.Raft) {
		return State{}, advice.Errorf("%s is damaged", StateFile).Next("remove it and restart weir dev")
	}
	return s, nil
}

// write replaces the state file atomically.
func (s *State) write(dir string) error {
	raw, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", StateFile, err)
	}
	if err := renameio.WriteFile(filepath.Join(dir, StateFile), append(raw, '\n'), 0o600, renameio.WithTempDir(dir)); err != nil {
		return fmt.Errorf("write %s: %w", StateFile, err)
	}
	return nil
}
