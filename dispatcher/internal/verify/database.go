package verify

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weir-project/weir/dispatcher/changefeed/taskreason"
	"github.com/weir-project/weir/dispatcher/internal/catalog"
	"github.com/weir-project/weir/fsm"
)

// Conn is a database session.
type Conn interface {
	// Exec runs statements that return no rows.
	Exec(ctx context.Context, sql string) error
	// Query passes each row to yield in text form, with nil for NULL. The values are valid only during that call. At PostgreSQL,
	// all arguments are strings.
	Query(ctx context.Context, sql string, args []any, yield func(values [][]byte) error) error
}

// Source is a PostgreSQL database that a changefeed reads. It is safe for concurrent use.
type Source interface {
	// Session calls fn with a session, and rolls back its transaction afterwards. If the session turns out to be dead, it
	// may call fn again with another.
	Session(ctx context.Context, fn func(Conn) error) error
	// Position returns a position that follows every commit so far, and that the changefeed reaches even if the source stays idle.
	Position(ctx context.Context) (fsm.Position, error)
	// AwaitCommits waits until queries see every change of the table that the changefeed may have received. It returns false if it
	// cannot be sure of that soon.
	AwaitCommits(ctx context.Context, table fsm.TableRef) (bool, error)
}

// Product is a sink's kind of database.
type Product uint8

// The products. MySQL includes MariaDB.
const (
	PostgreSQL Product = iota + 1
	MySQL
	SQLite
)

// Owner identifies a changefeed's records at its sink.
type Owner struct {
	Cluster, Changefeed string
	Run                 uint64
}

// Sink is one session at a changefeed's sink. Its methods run in the transaction that Exec has begun, if any.
type Sink interface {
	Conn
	Product() Product
	// Layout describes a table's replica at MySQL or SQLite. It returns nil if there is none.
	Layout(ctx context.Context, table fsm.TableRef) (*Layout, error)
	State(ctx context.Context, table fsm.TableRef) (State, error)
	// Catalog describes all replicas. It must be called outside a transaction.
	Catalog(ctx context.Context) (catalog.Sink, error)
}

// SourceError is an error of the source, and not of the sink.
type SourceError struct{ Err error }

// AtSource marks an error, which may be nil, as the source's.
func AtSource(err error) error {
	if err == nil {
		return nil
	}
	return &SourceError{err}
}

// Error returns the text of Err.
func (e *SourceError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *SourceError) Unwrap() error { return e.Err }

// State is what a sink has recorded about a table, in the same transactions as its rows.
type State struct {
	// Position is the lowest resume position of the table's spans. It is zero if some key has never been claimed.
	Position fsm.Position
	// Incomplete is set if the table has a gap.
	Incomplete *ObstacleError
}

// Has reports whether the sink has all changes of the table up to a position.
func (s State) Has(at fsm.Position) bool {
	return s.Incomplete == nil && s.Position.Stage != fsm.StageNone && !s.Position.Less(at)
}

// The reason codes of obstacles, besides those of skipped tables.
const (
	ReasonCopying = "INITIAL_COPY"
	ReasonBehind  = taskreason.SinkBehind
	ReasonAltered = "TABLE_CHANGING"
	ReasonLocked  = "TABLE_LOCKED"
	ReasonNoTable = "UNKNOWN_TABLE"
	ReasonNoKey   = "NO_PRIMARY_KEY"
)

// ObstacleError says why a table cannot be compared.
type ObstacleError struct {
	Reason, Detail string
	// Temporary is set if a later attempt may succeed without the user doing anything.
	Temporary bool
}

// Error returns the reason code and the detail.
func (o *ObstacleError) Error() string { return o.Reason + ": " + o.Detail }

func altered(where string) error {
	return &ObstacleError{Reason: ReasonAltered, Detail: "the table keeps being altered or truncated at the " + where, Temporary: true}
}

// The SQLSTATE codes, or prefixes of them, that the comparison handles.
const (
	stateBadValue    = "22"
	stateNoSchema    = "3F000"
	stateNoTable     = "42P01"
	stateLockTimeout = "55P03"
)

func hasState(err error, prefix string) bool {
	var e interface{ SQLState() string }
	return errors.As(err, &e) && strings.HasPrefix(e.SQLState(), prefix)
}

// lock begins a transaction at PostgreSQL in which the table cannot be altered or truncated. It waits only briefly, so that it
// cannot deadlock with a migration. The planner settings keep a table from being sorted or scanned for every page.
func lock(ctx context.Context, conn Conn, table fsm.TableRef, isolation, where string) (exists bool, err error) {
	err = conn.Exec(ctx, "BEGIN ISOLATION LEVEL "+isolation+" READ ONLY; SET LOCAL lock_timeout = '200ms'; SET LOCAL jit = off; "+
		"SET LOCAL enable_sort = off; SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off; "+
		"SET LOCAL bytea_output = hex; SAVEPOINT locking; "+
		"LOCK TABLE ONLY "+quoteTable(table)+" IN ACCESS SHARE MODE")
	switch {
	case hasState(err, stateNoTable), hasState(err, stateNoSchema):
		return false, conn.Exec(ctx, "ROLLBACK TO locking")
	case hasState(err, stateLockTimeout):
		return false, &ObstacleError{Reason: ReasonLocked, Detail: "another session holds an exclusive lock at the " + where, Temporary: true}
	default:
		return err == nil, err
	}
}

// inSnapshot runs fn in a transaction that sees one state of the sink's rows and records. layout is nil without a replica.
func inSnapshot(ctx context.Context, sink Sink, table fsm.TableRef, fn func(layout *Layout, state State) error) (err error) {
	defer func() {
		if rollback := sink.Exec(ctx, "ROLLBACK"); err == nil {
			err = rollback
		}
		// MySQL cannot read a table in a snapshot that precedes its ALTER TABLE (ER_TABLE_DEF_CHANGED).
		if err != nil && sink.Product() == MySQL && strings.Contains(err.Error(), "Error 1412 ") {
			err = altered("sink")
		}
	}()
	layout, err := beginSnapshot(ctx, sink, table)
	if err != nil {
		return err
	}
	state, err := sink.State(ctx, table)
	if err != nil {
		return fmt.Errorf("read the position of the sink: %w", err)
	}
	if state.Incomplete != nil {
		return state.Incomplete
	}
	return fn(layout, state)
}

func beginSnapshot(ctx context.Context, sink Sink, table fsm.TableRef) (*Layout, error) {
	statements := []string{"BEGIN DEFERRED"}
	switch sink.Product() {
	case PostgreSQL:
		// The snapshot is taken after the lock, so a TRUNCATE cannot hide rows from it.
		if exists, err := lock(ctx, sink, table, "REPEATABLE READ", "sink"); !exists {
			return nil, err
		}
		return describe(ctx, sink, table)
	case MySQL:
		statements = []string{"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"}
	case SQLite:
	}
	for _, statement := range statements {
		if err := sink.Exec(ctx, statement); err != nil {
			return nil, err
		}
	}
	return sink.Layout(ctx, table)
}
