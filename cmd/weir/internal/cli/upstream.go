package cli

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/weir-project/weir/cmd/weir/internal/plane"
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/address"
	"github.com/weir-project/weir/dispatcher/source/postgres"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
)

// startNow, as a start, leaves out the rows that a table has.
const startNow = "now"

// sourceURI checks a source and makes the path of a file absolute.
func sourceURI(uri string) (string, error) {
	switch {
	case strings.HasPrefix(uri, wal2json.Scheme+":"):
		return absoluteURI("--source", uri, []string{wal2json.Scheme})
	case !isServer(uri):
		return "", usage("--source %q: want wal2json:PATH or postgres://USER@HOST:PORT/DATABASE; other kinds are not built in", address.WithoutPassword(uri))
	}
	if err := postgres.CheckURI(uri); err != nil {
		return "", usage("--source: %v", err)
	}
	return uri, nil
}

// isServer says whether a source is a running server, and not a file.
func isServer(source string) bool { return strings.HasPrefix(source, postgres.Scheme+"://") }

// sourceTable is what a source has of a table.
type sourceTable struct {
	name dispatcher.TableName
	// types are those of the key's columns, in key order.
	types []string
	// trouble says why it cannot be replicated, empty if it can; reason is its reason code.
	trouble, reason string
	// columns are the names of all columns, as far as the source tells them.
	columns []string
}

// sourceTables lists the tables of a source.
func sourceTables(ctx context.Context, source string) (tables []sourceTable, err error) {
	if isServer(source) {
		survey, err := postgres.Survey(ctx, source)
		for i := range survey {
			t := &survey[i]
			tables = append(tables, sourceTable{name: t.Table, types: t.Types(), trouble: t.Trouble, reason: t.Reason, columns: t.Columns})
		}
		return tables, err
	}
	survey, err := wal2json.SurveyLog(ctx, source)
	if errors.Is(err, os.ErrNotExist) {
		return nil, usage("source %s: there is no such file; check the path", source)
	}
	for i := range survey.Tables {
		tables = append(tables, sourceTable{name: survey.Tables[i].Table, types: survey.Tables[i].Types(), columns: survey.Tables[i].Columns})
	}
	return tables, err
}

// splitKeys chooses the keys at which a table is cut.
func splitKeys(ctx context.Context, source string, table dispatcher.TableName, k int) ([]string, error) {
	if isServer(source) {
		return postgres.SplitKeys(ctx, source, table, k)
	}
	return wal2json.SplitKeys(ctx, source, table, k)
}

// begin has a server keep its log for a new changefeed, and returns where that starts. undo takes it back.
func (x *call) begin(ctx context.Context, p plane.Plane, c *changefeedCreate, source string, start fsm.Position) (at fsm.Position, undo func(), err error) {
	undo = func() {}
	if !isServer(source) || c.DryRun || start != (fsm.Position{}) {
		return start, undo, checkStart(ctx, source, start)
	}
	status, err := p.Status(ctx, false, x.read())
	if err != nil {
		return at, undo, err
	}
	anchor, err := postgres.Begin(ctx, source, status.GetCluster(), c.Name)
	if err != nil {
		return at, undo, err
	}
	if anchor.Created {
		undo = func() {
			if err := postgres.DropSlot(context.WithoutCancel(ctx), source, anchor.Slot); err != nil {
				x.note("weir: replication slot %s is left: %v", anchor.Slot, err)
			}
		}
	}
	if c.Start == startNow {
		return anchor.WithoutRows(), undo, nil
	}
	return anchor.Start, undo, nil
}

// refused says whether a command has changed nothing for certain.
func refused(err error) bool {
	if err == nil {
		return false
	}
	class := explain(err).Class
	return class == plane.Rejected || class == plane.Usage
}

// addedAt is where tables begin that are added to a changefeed: a server's rows are copied, unless another start is
// wanted.
func addedAt(ctx context.Context, source string, start fsm.Position) (fsm.Position, error) {
	if !isServer(source) || start != (fsm.Position{}) {
		return start, checkStart(ctx, source, start)
	}
	return postgres.Now(ctx, source)
}
