package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/neterror"
	"github.com/weir-project/weir/dispatcher/internal/preflight"
)

// Preflight returns every problem that would keep a writer from using the database or one of the added tables. added has
// each table's column names, and existing lists the changefeed's other tables. If the database cannot be reached, that is
// the first problem, and only names are checked. Preflight writes nothing, and fails only for an invalid URI.
func (s *Sink) Preflight(
	ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName,
) ([]preflight.Problem, error) {
	server, err := s.resolve(uri)
	if err != nil {
		return nil, err
	}
	pool := newPool(server, &s.cfg)
	defer func() { _ = pool.Close() }() // nothing was written
	// Connect first: whether MySQL folds table names is a server setting.
	conn, err := pool.unpooled.Conn(ctx)
	if err != nil {
		return append([]preflight.Problem{server.connectionProblem(err)}, server.Database.CheckTables(ctx, nil, added, existing)...), nil
	}
	defer func() { _ = conn.Close() }() // nothing was written
	var problems []preflight.Problem
	if server.CheckNew != nil {
		if stop, ok := errors.AsType[*dispatcher.StopError](server.CheckNew(ctx, conn)); ok {
			problems = append(problems, preflight.FromStop(stop))
		}
	}
	// Privileges come first, because the other checks take several queries per table and may run out of time.
	denied, err := server.CheckPrivileges(ctx, conn, sortedTables(added))
	if err != nil {
		denied = append(denied, preflight.Problem{
			Reason: dispatcher.ReasonSink, Warning: true,
			Detail: fmt.Sprintf("the privileges at the %s could not be checked (%v)", server.Description, err),
			Remedy: "look for locks or load at the sink, and run weir changefeed check",
		})
	}
	relaxed, _ := server.CheckSettings(ctx, conn) // if this fails, CheckPrivileges has failed too and added a warning
	return slices.Concat(problems, server.Database.CheckTables(ctx, conn, added, existing), denied, relaxed), nil
}

// CheckTables returns a [dispatcher.StopError] if a writer would reject one of the added tables; see [Sink.Preflight]. It
// ignores problems of access: the caller may lack the agents' credentials, and writers repeat every check.
func (s *Sink) CheckTables(
	ctx context.Context, uri string, added map[dispatcher.TableName][]string, existing []dispatcher.TableName,
) error {
	return FirstRejection(s.Preflight(ctx, uri, added, existing))
}

// FirstRejection implements [Sink.CheckTables] for the result of any sink's Preflight.
func FirstRejection(problems []preflight.Problem, err error) error {
	for _, p := range problems {
		if !p.Warning && !slices.Contains([]string{ReasonDenied, ReasonUnwritable, ReasonInvalidSink}, p.Reason) {
			return dispatcher.NewStopError(p.Reason, p.Parts())
		}
	}
	return err
}

func sortedTables(tables map[dispatcher.TableName][]string) []dispatcher.TableName {
	return slices.SortedFunc(maps.Keys(tables), func(a, b dispatcher.TableName) int { return strings.Compare(a.String(), b.String()) })
}

// connectionProblem explains a failed connection. The problem is an error only if the server itself has refused the
// connection, or has failed its TLS. A server that does not respond may just be restarting, so that is a warning.
func (s *Server) connectionProblem(err error) preflight.Problem {
	if stop, ok := errors.AsType[*dispatcher.StopError](err); ok {
		return preflight.FromStop(stop)
	}
	if refusal, ok := s.ExplainRefusal(err); ok {
		return refusal
	}
	remedy := neterror.NextStep
	if known, ok := errors.AsType[*Error](s.TranslateError(s.Description, err)); ok {
		remedy = cmp.Or(known.NextStep, remedy) // for example, of a TLS certificate
	}
	if neterror.IsTLSFailure(err) {
		return preflight.Problem{
			Reason: ReasonDenied, Remedy: remedy,
			Detail: fmt.Sprintf("the connection to the sink, %s, cannot be protected with TLS (%s)", s.Description, neterror.Cause(err)),
		}
	}
	return preflight.Problem{
		Reason: ReasonUnreachable, Warning: true,
		Detail: fmt.Sprintf("the sink, %s, is unreachable (%s), so it could not be checked, and nothing is replicated until it responds",
			s.Description, neterror.Cause(err)),
		Remedy: remedy + " If the address is wrong, run weir changefeed pause and weir changefeed update --sink",
	}
}
