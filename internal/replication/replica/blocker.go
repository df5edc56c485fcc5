package replica

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/advice"
)

// Blocker is the session whose lock a call is waiting for. Fields that the sink's user may not read are zero. It has no query
// text, which can contain data that the readers of Weir's status must not see.
type Blocker struct {
	Session           int64
	User, Application string
	// Age is that of the session's transaction.
	Age time.Duration
	// Table is empty unless the lock is known to be on a table.
	Table string
	// Guessed is set if the server does not name the holder, and Session merely has the oldest transaction.
	Guessed  bool
	NextStep string
}

// EndTransaction returns the next step for a known blocker. Servers extract the statement from the end of the text.
func EndTransaction(statement string) string {
	return "End that transaction. To roll it back and disconnect its client, run at the sink: " + statement
}

// LockTimeout returns the error of a statement that has waited too long for a lock. nextStep says how to find the holder, and
// is shown only if the watcher has not found it.
func LockTimeout(dbName, nextStep string, err error) error {
	unknown := Blocker{NextStep: nextStep}
	return &Error{Reason: ReasonBusy, Text: unknown.describe(dbName), Err: errors.Join(dispatcher.ErrSinkLocked, err)}
}

func (b *Blocker) describe(dbName string) string {
	lock := "a lock"
	if b.Table != "" {
		lock += " on table " + b.Table
	}
	lock += " in the " + dbName
	switch {
	case b.Session == 0:
		return advice.With("another transaction holds "+lock, b.NextStep)
	case b.Guessed:
		return advice.With("another session holds "+lock+", and the server's oldest transaction is that of "+b.identify(), b.NextStep)
	default:
		return advice.With(b.identify()+" holds "+lock, b.NextStep)
	}
}

func (b *Blocker) identify() string {
	var facts []string
	if b.User != "" {
		facts = append(facts, fmt.Sprintf("user %q", b.User))
	}
	if b.Application != "" {
		facts = append(facts, fmt.Sprintf("application %q", b.Application))
	}
	if b.Age > 0 {
		facts = append(facts, fmt.Sprintf("transaction open for %v", b.Age))
	}
	if len(facts) == 0 {
		return fmt.Sprintf("session %d", b.Session)
	}
	return fmt.Sprintf("session %d (%s)", b.Session, strings.Join(facts, ", "))
}
