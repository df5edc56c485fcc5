package replica

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// Progress reports which of a changefeed's spans a database has not received up to their positions. It decides whether a
// stopped changefeed may continue with that database as its sink. The evidence is the run's fence rows, which are written
// in the same transactions as the data. Progress writes nothing.
func (s *Sink) Progress(
	ctx context.Context, uri string, want *preflight.Replica, tables []dispatcher.TableName,
) (p preflight.Progress, err error) {
	err = s.administer(uri, func(d *Database, fence sqltoken.Config) (err error) {
		p, err = d.Progress(ctx, fence, want, tables)
		return err
	})
	return p, err
}

// Progress implements [Sink.Progress] for any database.
func (d *Database) Progress(
	ctx context.Context, fence sqltoken.Config, want *preflight.Replica, tables []dispatcher.TableName,
) (p preflight.Progress, err error) {
	err = d.inspect(ctx, fence, func(tx sqltoken.Tx, has map[string]bool) error {
		if !has[sqltoken.FenceTable] || !has[TablesTable] || !has[DDLTable] {
			p.Behind = want.Spans
			return nil
		}
		r := runRecords{db: d, tx: tx, want: want}
		if err := r.readClaims(ctx); err != nil {
			return err
		}
		for _, table := range tables {
			if len(r.claimsOf(table)) > 0 {
				p.Claimed = append(p.Claimed, table)
			}
		}
		for _, span := range want.Spans {
			holds, err := r.holds(ctx, &span)
			if err != nil {
				return err
			}
			if !holds {
				p.Behind = append(p.Behind, span)
			}
		}
		return nil
	})
	return p, err
}

// claimedRange is a fence row.
type claimedRange struct {
	span   fsm.Span
	resume fsm.Position
}

// runRecords reads what a database has recorded for one run of a changefeed.
type runRecords struct {
	db     *Database
	tx     sqltoken.Tx
	want   *preflight.Replica
	claims map[string][]claimedRange // by the table's name at the sink
}

func (r *runRecords) readClaims(ctx context.Context) error {
	r.claims = map[string][]claimedRange{}
	query := "SELECT table_name, start_key, end_key, resume_ts, resume_stage FROM " + sqltoken.FenceTable + ofChangefeed +
		" AND run = ? AND released = 0"
	err := r.db.eachRow(ctx, r.tx, query, []any{r.want.Cluster, r.want.Changefeed, int64(r.want.Run)}, func(rows *sql.Rows) error {
		var table string
		var start, end []byte
		var resume fsm.Position
		err := rows.Scan(&table, &start, &end, &resume.TS, &resume.Stage)
		table = r.db.FoldTable(table)
		r.claims[table] = append(r.claims[table], claimedRange{fsm.Span{Start: string(start), End: string(end)}, resume})
		return err
	})
	for _, ranges := range r.claims {
		slices.SortFunc(ranges, func(a, b claimedRange) int { return strings.Compare(a.span.Start, b.span.Start) })
	}
	return err
}

// claimsOf returns the fence rows of a table, or of the trigger for the zero name, in key order.
func (r *runRecords) claimsOf(table dispatcher.TableName) []claimedRange {
	spec := &dispatcher.SinkSpec{Cluster: r.want.Cluster, Changefeed: r.want.Changefeed, Table: table}
	if table == (dispatcher.TableName{}) {
		return r.claims[r.db.FoldTable(triggerName(spec))]
	}
	if name, err := r.db.Table(table); err == nil && len(r.claims[r.db.FoldTable(name)]) > 0 {
		return r.claims[r.db.FoldTable(name)]
	}
	return r.claims[r.db.FoldTable(unusableName(spec))]
}

// holds reports whether the database has all changes of a span up to its position.
func (r *runRecords) holds(ctx context.Context, span *preflight.Span) (bool, error) {
	if dropped, err := r.isDropped(ctx, span.Table); err != nil || dropped {
		return false, err
	}
	claims, at := r.claimsOf(span.Table), span.Position
	if covers(claims, span.Span, at) {
		return true, nil
	}
	// The span may be at a barrier, which its fence rows do not show: a dispatcher stores the position just before a
	// barrier, and nothing when it passes it. If the barrier has created or renamed the table, there may be no fence rows
	// yet. For a schema change, the barrier's record then decides.
	atBarrier := at.Stage >= fsm.StageDDL && covers(claims, span.Span, fsm.Position{TS: at.TS, Stage: at.Stage - 1})
	if at.Stage != fsm.StageDDL || (!atBarrier && len(claims) > 0) {
		return atBarrier, nil
	}
	var records int
	err := r.tx.QueryRowContext(ctx, r.db.sql("SELECT count(*) FROM "+DDLTable+whereEvent),
		r.want.Cluster, r.want.Changefeed, int64(r.want.Run), strconv.FormatUint(at.TS, 10)).Scan(&records)
	if err != nil {
		return false, fmt.Errorf("look for the schema change at %v: %w", at, err)
	}
	return records > 0, nil
}

// isDropped reports whether a replica has been written but no longer exists. That is so in a database to which only the
// metadata tables were copied.
func (r *runRecords) isDropped(ctx context.Context, table dispatcher.TableName) (bool, error) {
	name, unusable := r.db.Table(table)
	if unusable != nil {
		return false, nil //nolint:nilerr // the trigger, or a table that is skipped for its name, has no replica
	}
	registered, err := r.db.registered(ctx, r.tx, name)
	if err != nil || len(registered.key) == 0 {
		return false, err
	}
	layout, err := r.db.layout(ctx, r.tx, name)
	return layout == nil, err
}

// covers reports whether every key of the span is in a range that has been written up to the position. The ranges are
// disjoint and in key order.
func covers(ranges []claimedRange, span fsm.Span, at fsm.Position) bool {
	next := span.Start
	for _, r := range ranges {
		switch {
		case r.span.End != "" && r.span.End <= next:
			continue
		case r.span.Start > next || r.resume.Less(at):
			return false
		case r.span.End == "" || (span.End != "" && r.span.End >= span.End):
			return true
		}
		next = r.span.End
	}
	return false
}
