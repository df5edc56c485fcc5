package sqlfence

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/fsm"
)

// A crash or a failover can lose commits that the arrivals at a barrier describe. Within one run of a server, nothing is lost. So each
// claim reads the run, arrivals carry the runs of their claims, and the action commits only if none of them is another run of its database.
//
// Nothing identifies a database through a failover, so runs are matched by a lineage that separate databases can share. Their barriers
// must not be canceled for ever. A refusal therefore notes the newest token under the current run. All shards then start again, and an
// owner with a later token cannot have seen an earlier run of this database.

// A run's id has the digests of the lineage and of the run, in so many hexadecimal digits.
const lineageDigits, runDigits = 6, 10

var errRunEnded = errors.New("the database has restarted or failed over during the action")

// ServerRun is the time from one start of a database server to its end. It is zero for SQLite.
type ServerRun struct {
	// ID is the form that arrivals carry.
	ID      string
	started string
}

func (o *Owner) runExpression() string {
	if o.Dialect == MySQL {
		return mysqlRun
	}
	return serverPostgres + "::text"
}

// ServerRun reads the current run.
func (c Claimer) ServerRun(ctx context.Context) (run ServerRun, err error) {
	s := c.store
	if s.Dialect == SQLite {
		return run, nil
	}
	var lineage string
	statement := map[Dialect]string{PostgreSQL: postgresLineage, MySQL: mysqlLineage}[s.Dialect]
	err = s.conn.QueryRowContext(ctx, s.expand(statement, values{"run": s.runExpression()})).Scan(&lineage, &run.started)
	digest := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	run.ID = digest(lineage)[:lineageDigits] + digest(run.started)[:runDigits]
	return run, err
}

// hasRelativeIn reports whether the ids of an arrival include another run of the same lineage.
func (r ServerRun) hasRelativeIn(ids string) bool {
	for id := range slices.Chunk([]byte(ids), lineageDigits+runDigits) {
		if len(id) == len(r.ID) && string(id[:lineageDigits]) == r.ID[:lineageDigits] && string(id) != r.ID {
			return true
		}
	}
	return false
}

func (o *Owner) refusalRow(run ServerRun) string { return o.Dialect.literal(" run " + run.ID) }

// MayHaveLost reports whether a shard may have worked in an earlier run of this database. The table of the records must exist.
func (c Claimer) MayHaveLost(ctx context.Context, run ServerRun, arrivals []fsm.Arrival) (bool, error) {
	suspects := slices.DeleteFunc(slices.Clone(arrivals), func(a fsm.Arrival) bool { return !run.hasRelativeIn(a.ServerRuns) })
	if len(suspects) == 0 {
		return false, nil
	}
	s := c.store
	noted, err := query(ctx, s.conn, s.expand(barrierRead, values{"barrier": s.refusalRow(run)}), column[uint64])
	if err != nil || len(noted) == 0 {
		return true, err
	}
	return slices.ContainsFunc(suspects, func(a fsm.Arrival) bool { return uint64(a.Epoch) <= noted[0] }), nil
}

// NoteRefusal records that the run had begun before any owner with a token above newest.
func (c Claimer) NoteRefusal(ctx context.Context, run ServerRun, newest fsm.Epoch) error {
	s := c.store
	more := values{"barrier": s.refusalRow(run), "instance": "0", "attempt": decimal(uint64(newest))}
	_, err := s.conn.ExecContext(ctx, s.expand(s.insertRecord(more), more))
	return err
}

// RequireRun fails unless the transaction, which has just written the record of that name, belongs to the run.
func (o *Owner) RequireRun(ctx context.Context, tx Tx, run ServerRun, name string) error {
	if run.ID == "" {
		return nil
	}
	// A transaction can only count changed rows. No attempt is negative, and the change is rolled back.
	rows, err := tx.Exec(ctx, o.expand(barrierMark+inAnotherRun, values{
		"barrier": o.Dialect.literal(name), "attempt": "-1", "run": o.runExpression(), "started": o.Dialect.literal(run.started),
	}))
	if err == nil && rows > 0 {
		return errRunEnded
	}
	return err
}

// IsInRun reports whether a transaction belongs to the run.
func (o *Owner) IsInRun(ctx context.Context, tx Tx, run ServerRun) (same bool, err error) {
	if run.ID == "" {
		return true, nil
	}
	more := values{"run": o.runExpression(), "started": o.Dialect.literal(run.started)}
	if standard, ok := tx.(StdTx); ok {
		err = standard.Tx.QueryRowContext(ctx, o.expand("SELECT ${run} = ${started}", more)).Scan(&same)
		return same, err
	}
	rows, err := tx.Exec(ctx, o.expand("SELECT WHERE ${run} = ${started}", more)) // native pgx, which counts selected rows
	return rows > 0, err
}
