package caller

import (
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
)

// GoClient sends operations through Weir's Go client, which finds the leader and retries. Outcomes are recorded as the client
// reports them, so that checkers detect a misclassification.
type GoClient struct {
	// Name is the client's name in the history.
	Name string
	// Client is the client under test.
	Client *client.Client
	// Recorder records the operations.
	Recorder *history.Recorder
	// Total is the timeout of an operation, including retries.
	Total time.Duration
}

// Do executes and records an operation. Cancel is unsupported, because the client generates its request id.
func (c *GoClient) Do(ctx context.Context, r Request, spec history.Spec) *history.Operation {
	op := c.Recorder.Begin(history.Operation{
		Client: c.Name, Spec: spec, Request: r.ID, RequestTimeMS: r.TimeMS, Twin: r.Twin,
	})
	ctx, cancel := context.WithTimeout(ctx, c.Total)
	defer cancel()
	c.Recorder.End(op, c.attempt(ctx, r, &op.Spec))
	return op
}

func (c *GoClient) attempt(ctx context.Context, r Request, spec *history.Spec) history.Response {
	h := &weirv1.RequestHeader{RequestId: r.ID, RequestTimeMs: r.TimeMS, By: c.Name}
	var admission *weirv1.Admission
	var header *weirv1.ResponseHeader
	var err error
	switch spec.Kind {
	case history.Add, history.Move, history.Remove, history.Split, history.Merge:
		admission, err = c.Client.Admit(ctx, &weirv1.AdmitOperatorRequest{Header: h, Operator: operator(spec)})
	case history.AddTable:
		var r *weirv1.AddTablesResponse
		r, err = c.Client.AddTables(ctx, &weirv1.AddTablesRequest{
			Header: h, Changefeed: spec.Changefeed, Tables: []*weirv1.TableSpec{{Schema: "public", Name: spec.Table}},
		})
		header = r.GetHeader()
	case history.DropTable:
		var r *weirv1.DropTablesResponse
		r, err = c.Client.DropTables(ctx, &weirv1.DropTablesRequest{
			Header: h, Changefeed: spec.Changefeed, Tables: []*weirv1.TableRef{{Schema: "public", Name: spec.Table}},
		})
		header = r.GetHeader()
	case history.Cancel, history.ReadDispatcher, history.ReadOperator, history.ReadBarrier:
		return history.Response{Outcome: history.NotProposed, Reason: "NOT_ASKED"}
	}
	if err == nil {
		return okResponse(header, admission)
	}
	return goClientResponse(err)
}

func goClientResponse(err error) history.Response {
	var e *client.Error
	if !errors.As(err, &e) {
		return history.Response{Outcome: history.Unknown, Reason: "UNTYPED_ERROR", Message: err.Error()}
	}
	a := factsResponse(e.Reason, e.Message, e.Facts)
	if a.Outcome == 0 { // the error has no class from a server, so the Go client created it
		switch e.Class {
		case client.Rejected, client.Invalid:
			a.Outcome = history.Rejected
		case client.NotProposed:
			a.Outcome = history.NotProposed
		case client.Unknown, client.Fault:
			a.Outcome = history.Unknown
		}
	}
	if e.Class == client.Unknown {
		a.Outcome = history.Unknown
	}
	return a
}
