package caller

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/jepsen/history"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// DoBatch submits several operators in one RPC. Each has its own verdict, so each is recorded as a separate operation.
func (c *Caller) DoBatch(ctx context.Context, r Request, specs []history.Spec) []*history.Operation {
	ops := make([]*history.Operation, len(specs))
	for i, spec := range specs {
		batch := &history.Batch{RPC: c.BatchRPC, ID: r.ID, Item: i, Specs: specs}
		ops[i] = c.Recorder.Begin(history.Operation{
			Client: c.Name, Spec: spec, Request: batch.Request(), RequestTimeMS: r.TimeMS, Twin: r.Twin, Batch: batch,
		})
	}
	ctx, cancel := context.WithTimeout(ctx, c.Total)
	defer cancel()
	for i, response := range c.retryBatch(ctx, r, ops) {
		c.Recorder.End(ops[i], response)
	}
	return ops
}

// retryBatch retries until every item has a verdict or ctx is done.
func (c *Caller) retryBatch(ctx context.Context, r Request, ops []*history.Operation) []history.Response {
	at, ambiguous := c.first(), false
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		for _, op := range ops {
			c.Recorder.Try(op, c.Links.Server(at).ID)
		}
		responses, whole, hint := c.attemptBatch(ctx, at, ops[0].Batch, r.TimeMS)
		if i := slices.IndexFunc(responses, func(a history.Response) bool { return a.Outcome == history.NotProposed }); i >= 0 && ambiguous {
			whole = responses[i] // an earlier attempt may have proposed that item, so the batch is retried
		} else if responses != nil {
			return responses
		}
		if whole.Outcome == history.Unknown {
			ambiguous = true
			for _, op := range ops {
				c.Recorder.MarkAmbiguous(op)
			}
		}
		at = c.next(at, hint)
		if whole.Outcome == history.Rejected || !sleep.For(ctx, pause) {
			if ambiguous {
				whole.Outcome = history.Unknown
			}
			return slices.Repeat([]history.Response{whole}, len(ops))
		}
	}
}

// attemptBatch sends the batch once, to one server. It returns one response per item, or nil and the outcome of the RPC as a
// whole if that failed. hint is the index of the server that an error names as the leader, or -1.
func (c *Caller) attemptBatch(
	ctx context.Context, at int, batch *history.Batch, timeMS uint64,
) (responses []history.Response, whole history.Response, hint int) {
	ctx, cancel := context.WithTimeout(ctx, c.Try)
	defer cancel()
	server := c.Links.Server(at)
	if !c.Links.ready(ctx, at) {
		return nil, history.Response{Outcome: history.NotProposed, Reason: "NO_CONNECTION", Server: server.ID}, -1
	}
	resp, err := c.sendBatch(ctx, at, &weirv1.RequestHeader{RequestId: batch.ID, RequestTimeMs: timeMS, By: c.Name}, batch)
	if err != nil {
		c.Links.observeLogTime(logTime(err))
		return nil, errorResponse(err, server.ID), c.hint(err)
	}
	c.Links.observeLogTime(resp.GetHeader().GetLogTimeMs())
	if len(resp.GetVerdicts()) != len(batch.Specs) {
		return nil, history.Response{Outcome: history.Unknown, Reason: "WRONG_NUMBER_OF_VERDICTS", Server: server.ID}, -1
	}
	for _, v := range resp.GetVerdicts() {
		responses = append(responses, itemResponse(v, resp.GetHeader()))
	}
	return responses, whole, -1
}

// batchResponse is the response of either RPC.
type batchResponse interface {
	GetHeader() *weirv1.ResponseHeader
	GetVerdicts() []*weirv1.AdmitVerdict
}

func (c *Caller) sendBatch(ctx context.Context, at int, h *weirv1.RequestHeader, batch *history.Batch) (batchResponse, error) {
	operators := make([]*weirv1.OperatorSpec, len(batch.Specs))
	for i := range batch.Specs {
		operators[i] = operator(&batch.Specs[i])
	}
	client := weirv1.NewOperatorsClient(c.Links.Conn(at))
	if batch.RPC == history.AdmitMany {
		return client.AdmitMany(ctx, &weirv1.AdmitManyRequest{Header: h, Operators: operators})
	}
	return client.AdmitBatch(ctx, &weirv1.AdmitBatchRequest{Header: h, Operators: operators})
}

func itemResponse(v *weirv1.AdmitVerdict, h *weirv1.ResponseHeader) history.Response {
	if a := v.GetAdmission(); a != nil {
		return okResponse(h, a)
	}
	return refusalResponse(v.GetRefusal().GetReason(), v.GetRefusal().GetMessage(), v.GetRefusal().GetFacts(), h.GetServer())
}
