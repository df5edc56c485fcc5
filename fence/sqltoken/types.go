package sqltoken

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
)

// Token is a fencing token, ordered by placement epoch and then by claim number. Both are below 2^63.
type Token struct{ Epoch, Claim uint64 }

// Compare orders tokens.
func (t Token) Compare(u Token) int {
	return cmp.Or(cmp.Compare(t.Epoch, u.Epoch), cmp.Compare(t.Claim, u.Claim))
}

// String prints epoch#claim.
func (t Token) String() string { return fmt.Sprintf("%d#%d", t.Epoch, t.Claim) }

// Position is a range's replication progress. This package relies only on its order; zero is the lowest.
type Position struct {
	TS    uint64
	Stage uint8
}

// Compare orders positions.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.TS, q.TS), cmp.Compare(p.Stage, q.Stage))
}

// Range is the key range [Start, End); an empty End has no upper bound.
type Range struct{ Start, End string }

// Owner identifies a claimant. Rows of another cluster or changefeed can be claimed only once released, and resume positions
// of another run are ignored. Session is informational.
type Owner struct {
	Cluster, Changefeed string
	Run                 uint64
	Session             string
}

// Tx is a connection inside the guard's transaction.
type Tx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
	PrepareContext(ctx context.Context, query string) (*sql.Stmt, error)
}

// Connector provides connections. *sql.DB implements it.
type Connector interface {
	Conn(ctx context.Context) (*sql.Conn, error)
}

// StaleError reports that a newer token holds all or part of the range. The owner must stop writing.
type StaleError struct {
	Table      string
	Own, Found Token
	// Holder is the session in the row that was found. Released means that the range was released under the Own token.
	Holder   string
	Released bool
	// OtherCluster means that Found is in a row that another cluster has released, so the claimant's cluster never issued it.
	OtherCluster bool
}

// Error explains why the token is no longer valid.
func (e *StaleError) Error() string {
	if e.Released {
		return fmt.Sprintf("token %s for %s was released and can no longer write", e.Own, e.Table)
	}
	if e.Found == (Token{}) {
		return fmt.Sprintf("token %s for %s is void: its fence row is gone", e.Own, e.Table)
	}
	return fmt.Sprintf("token %s for %s is stale: token %s of session %q is newer", e.Own, e.Table, e.Found, e.Holder)
}

// OtherOwnerError reports that the range overlaps a row of another cluster or changefeed.
type OtherOwnerError struct {
	Table string
	Owner Owner
}

// Error names the other owner.
func (e *OtherOwnerError) Error() string {
	return fmt.Sprintf("%s is claimed by changefeed %q of cluster %q", e.Table, e.Owner.Changefeed, e.Owner.Cluster)
}

// Refusal describes a claim or write that was rejected for a stale token.
type Refusal struct {
	Table      string
	Range      Range
	Own, Found Token
	Holder     string
	// Claim is true for a claim and false for a write.
	Claim bool
}
