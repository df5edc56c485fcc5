package raftnode

import (
	"fmt"
	"strconv"
	"sync"

	"github.com/weir-project/weir/internal/base/advice"
)

// FaultCause classifies a fatal server error.
type FaultCause uint8

// The causes of fatal errors. Each has its own exit code.
const (
	// FaultEntry: a committed entry cannot be decoded, or has a command that this version does not know.
	FaultEntry FaultCause = iota + 1
	// FaultApply: the state machine panicked while applying an entry.
	FaultApply
	// FaultStore: a write to the log or stable store failed or hung, or an entry that is still needed is damaged. A restart
	// finds out what is on disk.
	FaultStore
	// FaultSnapshot: a snapshot that was received cannot be read.
	FaultSnapshot
	// FaultCluster: the log and the data directory belong to different clusters, or a restore conflicts with this server's
	// state.
	FaultCluster
	// FaultLeadership: this server can neither commit nor step down.
	FaultLeadership
	// FaultRemoved: this server was removed from the cluster.
	FaultRemoved
	// FaultDamaged: the data directory is damaged, and the server could not repair it.
	FaultDamaged
	// FaultDiverged: this server's state differs from that of a majority.
	FaultDiverged
)

// String is the stable code of the cause.
func (c FaultCause) String() string {
	switch c {
	case FaultEntry:
		return "ENTRY"
	case FaultApply:
		return "APPLY"
	case FaultStore:
		return "STORE"
	case FaultSnapshot:
		return "SNAPSHOT"
	case FaultCluster:
		return "CLUSTER"
	case FaultLeadership:
		return "LEADERSHIP"
	case FaultRemoved:
		return "SERVER_REMOVED"
	case FaultDamaged:
		return "DAMAGED"
	case FaultDiverged:
		return "DIVERGED"
	default:
		return "FAULT_" + strconv.Itoa(int(c))
	}
}

// faultExitBase separates the exit codes of fatal errors from those of usage errors.
const faultExitBase = 70

// FaultError is a fatal error. The server stops applying, serving and taking snapshots, and the process must exit. The data
// directory is left as it is.
type FaultError struct {
	Cause FaultCause
	// What describes the failure and Advice the remedy.
	What, Advice string
	Err          error
}

// Error describes the failure and the remedy.
func (e *FaultError) Error() string { return advice.Of(e).Line() }

// Explain returns the parts of the message.
func (e *FaultError) Explain() (summary, cause, nextStep string) {
	if e.Err != nil {
		cause = e.Err.Error()
	}
	return fmt.Sprintf("fault %s: %s", e.Cause, e.What), cause, e.Advice
}

// Unwrap returns the underlying error.
func (e *FaultError) Unwrap() error { return e.Err }

// ExitCode is the status that the process should exit with.
func (e *FaultError) ExitCode() int { return faultExitBase + int(e.Cause) }

// faultLatch holds the first fatal error.
type faultLatch struct {
	mu    sync.Mutex
	first *FaultError
	done  chan struct{} // closed when first is set
}

func newFaultLatch() *faultLatch { return &faultLatch{done: make(chan struct{})} }

// report records f unless an error is already latched, and returns the latched error.
func (l *faultLatch) report(f *FaultError) *FaultError {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first == nil {
		l.first = f
		close(l.done)
	}
	return l.first
}

// get returns the latched error, or nil.
func (l *faultLatch) get() *FaultError {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.first
}
