package main

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"

	"github.com/weir-project/weir/jepsen/evidence"
	"github.com/weir-project/weir/jepsen/history"
)

// ledger records a worker's actions in the ledger format of Weir's agents.
type ledger struct {
	mu   sync.Mutex
	file *os.File
	node string
}

func openLedger(path, node string) (*ledger, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open ledger: %w", err)
	}
	return &ledger{file: file, node: node}, nil
}

// note appends a line without buffering.
func (l *ledger) note(line evidence.Line) error {
	line.At, line.Node = history.Now(), l.node
	raw, err := json.Marshal(line)
	if err != nil {
		return fmt.Errorf("write ledger: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := l.file.Write(append(raw, '\n')); err != nil {
		return fmt.Errorf("write ledger: %w", err)
	}
	return nil
}
