package caller

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// Caller is one client of a workload. It sends requests, retries them, and records each in the history. It is not safe for
// concurrent use.
type Caller struct {
	// Name is the client's name in the history.
	Name string
	// Links are the connections it uses.
	Links *Links
	// Pinned is the index of the only server to contact, or -1 for any server.
	Pinned int
	// Recorder records the operations.
	Recorder *history.Recorder
	// Rand chooses servers.
	Rand *rand.Rand
	// Try is the timeout of one attempt, including connecting. Total is the timeout of all attempts.
	Try, Total time.Duration
	// BatchRPC is the RPC that DoBatch calls.
	BatchRPC history.BatchRPC
}

// Request identifies an operation across retries and clients. TimeMS is the log time that the request is stamped with. Twin is
// set if a second client deliberately sends the same request, to test deduplication.
type Request struct {
	ID     string
	TimeMS uint64
	Twin   bool
	// Batch is set if the request is an item of an earlier batch.
	Batch *history.Batch
}

// RequestOf returns the request of an operation, for sending it again.
func RequestOf(op *history.Operation) Request {
	return Request{ID: op.Request, TimeMS: op.RequestTimeMS, Batch: op.Batch}
}

// Do executes and records an operation. It retries transient errors, on another server unless the client is pinned.
func (c *Caller) Do(ctx context.Context, r Request, spec history.Spec) *history.Operation {
	op := c.Recorder.Begin(history.Operation{
		Client: c.Name, Spec: spec, Request: r.ID, RequestTimeMS: r.TimeMS, Twin: r.Twin, Batch: r.Batch,
	})
	ctx, cancel := context.WithTimeout(ctx, c.Total)
	defer cancel()
	c.Recorder.End(op, c.retry(ctx, op))
	return op
}

// retry sends the request until it gets a verdict or ctx is done. Once an attempt has ended without a verdict, the request may
// be in the log. From then on a failure is reported as unknown, whatever the last attempt returned.
func (c *Caller) retry(ctx context.Context, op *history.Operation) history.Response {
	at, ambiguous := c.first(), false
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		c.Recorder.Try(op, c.Links.Server(at).ID)
		a, hint := c.attempt(ctx, at, RequestOf(op), &op.Spec)
		if a.Outcome == history.Unknown {
			ambiguous = true
			c.Recorder.MarkAmbiguous(op)
		}
		switch {
		case a.Outcome == history.OK:
			return a
		case a.Outcome == history.Rejected && ambiguous && outsideRetention(a.Reason):
			a.Outcome = history.Unknown // the verdict of an earlier attempt may have been evicted
			return a
		case a.Outcome == history.Rejected:
			return a
		}
		at = c.next(at, hint)
		if !sleep.For(ctx, pause) {
			if ambiguous {
				a.Outcome = history.Unknown
			}
			return a
		}
	}
}

// outsideRetention reports whether a rejection means that the request's timestamp is outside the period for which the cluster
// remembers verdicts. Such a rejection says nothing about earlier attempts.
func outsideRetention(reason string) bool {
	return reason == "REQUEST_TOO_OLD" || reason == "REQUEST_TOO_NEW"
}

func (c *Caller) first() int {
	if c.Pinned >= 0 {
		return c.Pinned
	}
	return c.Rand.IntN(c.Links.Count())
}

// next returns the server for the next attempt: the pinned one, the hinted leader, or any other than at.
func (c *Caller) next(at, hint int) int {
	switch {
	case c.Pinned >= 0:
		return c.Pinned
	case hint >= 0 && hint != at:
		return hint
	default:
		return (at + 1 + c.Rand.IntN(c.Links.Count()-1)) % c.Links.Count()
	}
}

// Once sends one unrecorded attempt to one server. It is used to fetch an earlier verdict.
func (c *Caller) Once(ctx context.Context, at int, r Request, spec *history.Spec) history.Response {
	a, _ := c.attempt(ctx, at, r, spec)
	return a
}

// attempt sends the request once. It also returns the index of the hinted leader, or -1.
func (c *Caller) attempt(ctx context.Context, at int, r Request, spec *history.Spec) (history.Response, int) {
	if r.Batch != nil && r.Batch.RPC == history.AdmitMany { // its items have no request ids, so the whole call is repeated
		responses, whole, hint := c.attemptBatch(ctx, at, r.Batch, r.TimeMS)
		if responses == nil {
			return whole, hint
		}
		return responses[r.Batch.Item], hint
	}
	ctx, cancel := context.WithTimeout(ctx, c.Try)
	defer cancel()
	server := c.Links.Server(at)
	if !c.Links.ready(ctx, at) {
		return history.Response{Outcome: history.NotProposed, Reason: "NO_CONNECTION", Server: server.ID}, -1
	}
	h := &weirv1.RequestHeader{RequestId: r.ID, RequestTimeMs: r.TimeMS, By: c.Name}
	a, header, err := c.send(ctx, at, h, spec)
	if err != nil {
		c.Links.observeLogTime(logTime(err))
		return errorResponse(err, server.ID), c.hint(err)
	}
	c.Links.observeLogTime(header.GetLogTimeMs())
	return a, -1
}

// hint returns the index of the server that an error names as the leader, or -1.
func (c *Caller) hint(err error) int {
	leader := errorInfo(err).GetMetadata()["leader"]
	for i := range c.Links.Count() {
		if leader != "" && c.Links.Server(i).ID == leader {
			return i
		}
	}
	return -1
}

// send issues the RPC for spec.
func (c *Caller) send(
	ctx context.Context, at int, h *weirv1.RequestHeader, spec *history.Spec,
) (history.Response, *weirv1.ResponseHeader, error) {
	cc := c.Links.Conn(at)
	switch spec.Kind {
	case history.Add, history.Move, history.Remove, history.Split, history.Merge:
		resp, err := weirv1.NewOperatorsClient(cc).AdmitOperator(ctx, &weirv1.AdmitOperatorRequest{Header: h, Operator: operator(spec)})
		return okResponse(resp.GetHeader(), resp.GetAdmission()), resp.GetHeader(), err
	case history.Cancel:
		resp, err := weirv1.NewOperatorsClient(cc).CancelOperator(ctx, &weirv1.CancelOperatorRequest{Header: h, OpId: spec.Operator})
		return okResponse(resp.GetHeader(), nil), resp.GetHeader(), err
	case history.AddTable:
		resp, err := weirv1.NewTablesClient(cc).AddTables(ctx, &weirv1.AddTablesRequest{
			Header: h, Changefeed: spec.Changefeed, Tables: []*weirv1.TableSpec{{Schema: "public", Name: spec.Table}},
		})
		return okResponse(resp.GetHeader(), nil), resp.GetHeader(), err
	case history.DropTable:
		resp, err := weirv1.NewTablesClient(cc).DropTables(ctx, &weirv1.DropTablesRequest{
			Header: h, Changefeed: spec.Changefeed, Tables: []*weirv1.TableRef{{Schema: "public", Name: spec.Table}},
		})
		return okResponse(resp.GetHeader(), nil), resp.GetHeader(), err
	case history.ReadDispatcher, history.ReadOperator, history.ReadBarrier:
		return read(ctx, cc, spec)
	default:
		return history.Response{}, nil, fmt.Errorf("operation of unknown kind %q", spec.Kind)
	}
}

func operator(spec *history.Spec) *weirv1.OperatorSpec {
	out := &weirv1.OperatorSpec{Dispatcher: spec.Dispatcher, From: spec.From, FromAny: spec.FromAny, To: spec.To, Sources: spec.Sources}
	for _, key := range spec.Keys {
		raw, err := hex.DecodeString(key)
		if err != nil {
			panic("a split key is not hexadecimal: " + key) // the harness generates the keys, so this is a bug in the harness
		}
		out.SplitKeys = append(out.SplitKeys, raw)
	}
	switch spec.Kind {
	case history.Add:
		out.Kind = weirv1.OperatorKind_OPERATOR_KIND_ADD
	case history.Move:
		out.Kind = weirv1.OperatorKind_OPERATOR_KIND_MOVE
	case history.Remove:
		out.Kind = weirv1.OperatorKind_OPERATOR_KIND_REMOVE
	case history.Split:
		out.Kind = weirv1.OperatorKind_OPERATOR_KIND_SPLIT
	case history.Merge:
		out.Kind = weirv1.OperatorKind_OPERATOR_KIND_MERGE
	case history.Cancel, history.AddTable, history.DropTable, history.ReadDispatcher, history.ReadOperator, history.ReadBarrier:
	}
	return out
}

// Clock returns the latest known log time, fetching one if necessary.
func (c *Caller) Clock(ctx context.Context) (uint64, error) {
	for c.Links.LogTime() == 0 {
		at := c.first()
		try, cancel := context.WithTimeout(ctx, c.Try)
		resp, err := weirv1.NewClusterClient(c.Links.Conn(at)).GetStatus(try, &weirv1.GetStatusRequest{})
		cancel()
		if err == nil {
			c.Links.observeLogTime(resp.GetHeader().GetLogTimeMs())
		}
		if !sleep.For(ctx, 20*time.Millisecond) {
			return 0, fmt.Errorf("learn the log time: %w", context.Cause(ctx))
		}
	}
	return c.Links.LogTime(), nil
}
