package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

// TextSession is the [Session] of a PostgreSQL sink, whose database/sql driver would convert the values that it reads.
type TextSession interface {
	// Text returns the same session with values as the server prints them.
	Text() verify.Conn
}

// ReadBack calls use with read access to the database, for a comparison with the source. It changes no replica.
func (s *Sink) ReadBack(ctx context.Context, uri string, owner verify.Owner, use func(verify.Sink) error) error {
	return s.administer(uri, func(d *Database, fence sqltoken.Config) error {
		return d.ReadBack(ctx, fence, 0, owner, use)
	})
}

// ReadBack implements [Sink.ReadBack] for any database. If product is zero, it is derived from the type of the session.
func (d *Database) ReadBack(
	ctx context.Context, fence sqltoken.Config, product verify.Product, owner verify.Owner, use func(verify.Sink) error,
) error {
	conn, err := fence.DB.Conn(ctx)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close() }() // each statement has committed
	r := &readBack{db: d, conn: conn, product: product, owner: owner, existing: map[string]bool{}}
	if product == 0 {
		err = withSession(conn, func(s Session) error {
			r.product = verify.MySQL
			if _, ok := s.(TextSession); ok {
				r.product = verify.PostgreSQL
			}
			return nil
		})
	}
	if err != nil {
		return err
	}
	return use(r)
}

// readBack implements [verify.Sink].
type readBack struct {
	db       *Database
	conn     *sql.Conn
	product  verify.Product
	owner    verify.Owner
	existing map[string]bool // the metadata tables that have been found
}

func (r *readBack) Product() verify.Product { return r.product }

func (r *readBack) asText(fn func(verify.Conn) error) error {
	return withSession(r.conn, func(s Session) error {
		text, ok := s.(TextSession)
		if !ok {
			return errors.ErrUnsupported
		}
		return fn(text.Text())
	})
}

func (r *readBack) Exec(ctx context.Context, statement string) error {
	if r.product == verify.PostgreSQL {
		return r.asText(func(conn verify.Conn) error { return conn.Exec(ctx, statement) })
	}
	return Exec(ctx, r.conn, statement)
}

func (r *readBack) Query(ctx context.Context, query string, args []any, yield func([][]byte) error) (err error) {
	if r.product == verify.PostgreSQL {
		return r.asText(func(conn verify.Conn) error { return conn.Query(ctx, query, args, yield) })
	}
	rows, err := r.conn.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	names, err := rows.Columns()
	values, into := make([][]byte, len(names)), make([]any, len(names))
	for i := range into {
		into[i] = &textScanner{value: &values[i], buffer: []byte{}}
	}
	for err == nil && rows.Next() {
		err = rows.Scan(into...)
		if err == nil {
			err = yield(values)
		}
	}
	return errors.Join(err, rows.Err())
}

// textScanner stores a column as text. Unlike sql.RawBytes, it keeps an empty value apart from NULL with every driver.
type textScanner struct {
	value  *[]byte
	buffer []byte
}

func (t *textScanner) Scan(src any) error {
	switch v := src.(type) {
	case nil:
		*t.value = nil
		return nil
	case []byte:
		t.buffer = append(t.buffer[:0], v...)
	case string:
		t.buffer = append(t.buffer[:0], v...)
	case int64:
		t.buffer = strconv.AppendInt(t.buffer[:0], v, 10)
	default:
		t.buffer = fmt.Append(t.buffer[:0], v)
	}
	*t.value = t.buffer
	return nil
}

func (r *readBack) Layout(ctx context.Context, table fsm.TableRef) (*verify.Layout, error) {
	name, unusable := r.db.Table(dispatcher.TableName(table))
	if unusable != nil {
		return nil, nil //nolint:nilerr // the table has no replica, and its gap says why
	}
	tbl, err := r.db.layout(ctx, r.conn, name)
	if tbl == nil {
		return nil, err
	}
	layout := &verify.Layout{From: r.db.QuoteTable(name), Key: tbl.Key}
	for i := range tbl.Columns {
		layout.Columns = append(layout.Columns, verify.Column{Name: tbl.Columns[i].Name, Type: tbl.Columns[i].Declared})
	}
	return layout, nil
}

func (r *readBack) exists(ctx context.Context, metadata string) (exists bool, err error) {
	if r.existing[metadata] {
		return true, nil
	}
	err = r.conn.QueryRowContext(ctx, r.db.MetadataExists, metadata).Scan(&exists)
	r.existing[metadata] = exists
	return exists, err
}

// State returns the table's position, and whether gaps keep it from being compared. It reads the gaps last. If the caller
// has no snapshot and a barrier resets the table between the two queries, the new gap is then seen.
func (r *readBack) State(ctx context.Context, table fsm.TableRef) (state verify.State, err error) {
	state.Position, err = r.position(ctx, table)
	if err != nil {
		return state, err
	}
	if tracked, err := r.exists(ctx, GapTable); !tracked {
		return state, err
	}
	spec := &dispatcher.SinkSpec{Cluster: r.owner.Cluster, Changefeed: r.owner.Changefeed}
	gaps, err := r.db.gaps(r.conn, spec, table).overlapping(ctx, fsm.WholeTable())
	for _, g := range gaps {
		switch g.Reason {
		case "", dispatcher.ReasonCopyNeeded, dispatcher.ReasonCopyDeferred:
			state.Incomplete = &verify.ObstacleError{Reason: verify.ReasonCopying, Detail: "the table is being copied", Temporary: true}
		default:
			// The gap's detail can quote a row, and readers may wait for a changefeed.
			state.Incomplete = &verify.ObstacleError{Reason: g.Reason, Detail: "the table is skipped, and weir changefeed get shows why"}
			return state, err
		}
	}
	return state, err
}

// position returns the lowest resume position of the table's fence rows, or zero if they leave out some key.
func (r *readBack) position(ctx context.Context, table fsm.TableRef) (lowest fsm.Position, err error) {
	name, unusable := r.db.Table(dispatcher.TableName(table))
	if fenced, err := r.exists(ctx, sqltoken.FenceTable); !fenced || unusable != nil {
		return lowest, err
	}
	var claims []claimedRange
	query := "SELECT start_key, end_key, resume_ts, resume_stage FROM " + sqltoken.FenceTable + ofChangefeed +
		" AND run = ? AND table_name = ? AND released = 0 ORDER BY start_key"
	err = r.db.eachRow(ctx, r.conn, query, []any{r.owner.Cluster, r.owner.Changefeed, int64(r.owner.Run), name}, func(rows *sql.Rows) error {
		var start, end []byte
		var resume fsm.Position
		err := rows.Scan(&start, &end, &resume.TS, &resume.Stage)
		if len(claims) == 0 || resume.Less(lowest) {
			lowest = resume
		}
		claims = append(claims, claimedRange{span: fsm.Span{Start: string(start), End: string(end)}, resume: resume})
		return err
	})
	if err != nil || !covers(claims, fsm.WholeTable(), lowest) {
		return fsm.Position{}, err
	}
	return lowest, nil
}
