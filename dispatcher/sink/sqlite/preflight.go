package sqlite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Preflight returns every problem that would keep a writer from using the file or one of the added tables. added has each
// table's column names, and existing lists the changefeed's other tables. If the file cannot be read, only names are
// checked. Preflight writes nothing.
func (s *Sink) Preflight(
	ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName,
) ([]preflight.Problem, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	f, err := s.openFile(loc.path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.close() }() // nothing was written
	problems := checkAccess(f.path)
	if stop, ok := errors.AsType[*dispatcher.StopError](f.check(ctx)); ok {
		return append(dialect().CheckTables(ctx, nil, added, existing), preflight.FromStop(stop)), nil
	}
	var tx sqltoken.Tx
	if _, err := os.Stat(f.path); err == nil { // connecting would create the file
		if conn, err := f.db.Conn(ctx); err == nil {
			defer func() { _ = conn.Close() }() // nothing was written
			tx = conn
		}
	}
	return append(dialect().CheckTables(ctx, tx, added, existing), problems...), nil
}

// CheckTables returns a [dispatcher.StopError] if a writer would reject one of the added tables; see [Sink.Preflight]. It
// ignores problems of access.
func (s *Sink) CheckTables(
	ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName,
) error {
	return replica.FirstRejection(s.Preflight(ctx, uri, added, existing))
}

// checkAccess checks that this process may write the file, and its directory, in which SQLite keeps its journal. It does not
// open the file: closing a descriptor would release the locks that the process's writers hold on it.
func checkAccess(path string) (problems []preflight.Problem) {
	directory := filepath.Dir(path)
	for _, name := range []string{directory, path} {
		p := preflight.Problem{Reason: ReasonUnwritable}
		switch err := mayWrite(name); {
		case err == nil, errors.Is(err, os.ErrNotExist) && name == path: // the first claim creates the file
			continue
		case errors.Is(err, os.ErrNotExist):
			p.Detail = fmt.Sprintf("the directory of sink file %s does not exist", path)
			p.Remedy = "correct the sink URI, or run mkdir -p " + shellword.Quote(directory) + " as the user that runs the agents"
		default:
			p.Detail = fmt.Sprintf("the sink needs to write %s, which user %d cannot (%v)", name, os.Getuid(), err)
			p.Remedy = fmt.Sprintf("correct the sink URI, or run chown %d %s and chmod u+rw on it", os.Getuid(), shellword.Quote(name))
		}
		problems = append(problems, p)
	}
	return problems
}

// Progress compares the file with what a changefeed has written to its sink. It writes nothing.
func (s *Sink) Progress(
	ctx context.Context, uri string, want *preflight.Replica, tables []dispatcher.TableName,
) (preflight.Progress, error) {
	p := preflight.Progress{Behind: want.Spans} // a missing file has none of them
	err := s.withExisting(uri, func(fence sqltoken.Config) (err error) {
		p, err = dialect().Progress(ctx, fence, want, tables)
		return err
	})
	return p, err
}
