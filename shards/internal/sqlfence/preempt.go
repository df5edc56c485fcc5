package sqlfence

import (
	"context"
	"fmt"
)

// Blocker describes what holds a row that a claim needs.
type Blocker struct {
	// Description identifies the session, and says what an administrator can do about it.
	Description string
	// Ending is set if the row should soon be free, as after a termination.
	Ending bool
}

// Preempt terminates the sessions that are inside a fenced transaction on a row that the claim has found locked. That row's token is
// lower than the claim's, so they belong to a stale owner. Any other session is only described.
func (c Claimer) Preempt(ctx context.Context, row Row) (Blocker, error) {
	switch c.store.Dialect {
	case PostgreSQL:
		return c.store.preemptPostgres(ctx, row)
	case MySQL:
		return c.store.preemptMySQL(ctx, row)
	case SQLite: // it has no row locks, so a concurrent claim has just written the row
	}
	return otherSession(row, "another process"), nil
}

// staleSession describes the result of a termination. A failure must not fail the claim, since the session may still end by itself.
func staleSession(row Row, session, privilege string, failure error) Blocker {
	who := fmt.Sprintf("the earlier owner %s has an open transaction in %s", row.Worker, session)
	if failure != nil {
		return Blocker{Description: fmt.Sprintf("%s, which this account cannot terminate (%v); terminate it, or grant %s to this account",
			who, failure, privilege)}
	}
	return Blocker{Description: who + ", which is being terminated; check the database if this lasts", Ending: true}
}

func otherSession(row Row, session string) Blocker {
	return Blocker{Description: fmt.Sprintf("the row %q of %s is locked by %s; end that transaction", row.Name, Table, session)}
}
