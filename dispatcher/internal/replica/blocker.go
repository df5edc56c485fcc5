package replica

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/internal/base/advice"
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
	Guessed bool
	// NextStep says how to end the wait, and Statement does it.
	NextStep, Statement string
}

// EndTransaction is the next step for a known blocker, whose Statement ends its session.
const EndTransaction = "end that transaction, or roll it back and disconnect its client at the sink"

// LockTimeout returns the error of a statement that has waited too long for a lock. nextStep says how to find the holder, and
// is shown only if the watcher has not found it.
func LockTimeout(dbName, nextStep string, err error) error {
	unknown := Blocker{NextStep: nextStep}
	return (&Error{Reason: ReasonBusy, Err: errors.Join(dispatcher.ErrSinkLocked, err)}).say(unknown.describe(dbName))
}

func (b *Blocker) describe(dbName string) advice.Message {
	m := advice.Message{NextStep: b.NextStep, Statement: b.Statement}
	lock := "a lock"
	if b.Table != "" {
		lock += " on table " + b.Table
	}
	lock += " in the " + dbName
	switch {
	case b.Session == 0:
		m.Summary = "another transaction holds " + lock
	case b.Guessed:
		m.Summary = "another session holds " + lock + ", and the server's oldest transaction is that of " + b.identify()
	default:
		m.Summary = b.identify() + " holds " + lock
	}
	return m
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
