package client

import (
	"context"
	"iter"
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
)

// AdmitOperator starts an operator on one dispatcher.
func (c *Client) AdmitOperator(ctx context.Context, operator *weirv1.OperatorSpec) (*weirv1.Admission, error) {
	return c.Admit(ctx, &weirv1.AdmitOperatorRequest{Operator: operator})
}

// Admit is AdmitOperator with a caller-supplied header.
func (c *Client) Admit(ctx context.Context, req *weirv1.AdmitOperatorRequest) (*weirv1.Admission, error) {
	resp, err := weirv1.NewOperatorsClient(c).AdmitOperator(ctx, req)
	return resp.GetAdmission(), err
}

// AdmitBatch submits many operators and returns a verdict for each, in order. The header is optional.
func (c *Client) AdmitBatch(
	ctx context.Context, req *weirv1.AdmitBatchRequest,
) (*weirv1.AdmitBatchResponse, error) {
	return weirv1.NewOperatorsClient(c).AdmitBatch(ctx, req)
}

// operatorsPerCall bounds one AdmitMany RPC. It must be a multiple of operatorsPerChunk, the server's chunk size.
const operatorsPerCall, operatorsPerChunk = 4096, 256

// AdmitMany submits any number of operators, or at most 256 with AllOrNothing, and returns a verdict for each, in order. The
// header is optional.
//
// On error it also returns the verdicts of the RPCs that completed. The whole request can be retried with the same header;
// operators that were already decided keep their verdicts.
func (c *Client) AdmitMany(ctx context.Context, req *weirv1.AdmitManyRequest) ([]*weirv1.AdmitVerdict, error) {
	if req.GetAllOrNothing() || len(req.GetOperators()) <= operatorsPerCall {
		resp, err := weirv1.NewOperatorsClient(c).AdmitMany(ctx, req)
		return resp.GetVerdicts(), err
	}
	header := req.GetHeader()
	if header.GetRequestId() == "" {
		var err error
		header, err = c.NewRequest(ctx)
		if err != nil {
			return nil, err
		}
	}
	var verdicts []*weirv1.AdmitVerdict
	chunk := req.GetFirstChunk()
	for part := range slices.Chunk(req.GetOperators(), operatorsPerCall) {
		resp, err := weirv1.NewOperatorsClient(c).AdmitMany(ctx, &weirv1.AdmitManyRequest{Header: header, Operators: part, FirstChunk: chunk})
		if err != nil {
			return verdicts, err
		}
		verdicts = append(verdicts, resp.GetVerdicts()...)
		chunk += operatorsPerCall / operatorsPerChunk
	}
	return verdicts, nil
}

// CancelOperator cancels an operator by id.
func (c *Client) CancelOperator(ctx context.Context, id uint64) (*weirv1.ResponseHeader, error) {
	resp, err := weirv1.NewOperatorsClient(c).CancelOperator(ctx, &weirv1.CancelOperatorRequest{OpId: id})
	return resp.GetHeader(), err
}

// Operator returns a running operator, or a finished one that is still retained.
func (c *Client) Operator(ctx context.Context, id uint64, read *weirv1.ReadOptions) (*weirv1.Operator, error) {
	resp, err := weirv1.NewOperatorsClient(c).GetOperator(ctx, &weirv1.GetOperatorRequest{Read: read, OpId: id})
	return resp.GetOperator(), err
}

// Operators yields the matching operators, page by page. Iteration stops after yielding an error.
func (c *Client) Operators(
	ctx context.Context, filter *weirv1.ListOperatorsRequest,
) iter.Seq2[*weirv1.Operator, error] {
	return paginate(ctx, weirv1.NewOperatorsClient(c).ListOperators, filter, (*weirv1.ListOperatorsResponse).GetOperators)
}

// waitStepMS bounds each long poll, so that a server failure is detected quickly.
const waitStepMS = 2000

// WaitOperator blocks until the operator finishes or the context is done. On error it also returns the operator's last
// observed state, if any.
func (c *Client) WaitOperator(ctx context.Context, id uint64) (*weirv1.Operator, error) {
	var seen *weirv1.Operator
	for {
		resp, err := weirv1.NewOperatorsClient(c).WaitOperator(ctx, &weirv1.WaitOperatorRequest{OpId: id, WaitMs: waitStepMS})
		if err != nil && seen != nil && ctx.Err() != nil {
			return seen, stillRunningError(ctx, seen)
		}
		if err != nil {
			return seen, err
		}
		seen = resp.GetOperator()
		if resp.GetEnded() {
			return seen, nil
		}
		// Servers respond shortly before the deadline. Sleep to avoid busy polling for the remaining time.
		if clock.Sleep(ctx, c.config.Timers, c.config.BackoffMin) != nil {
			return seen, stillRunningError(ctx, seen)
		}
	}
}

// stillRunningError returns the error of a wait that ended before the operator finished.
func stillRunningError(ctx context.Context, op *weirv1.Operator) error {
	text := "the operator has not ended yet"
	if op.GetWaitsFor() != "" {
		text += "; it waits for " + op.GetWaitsFor()
	}
	return &Error{
		Class: NotProposed, Reason: ReasonStillRunning, Message: text, Facts: map[string]string{},
		Err: context.Cause(ctx),
	}
}

// ReasonStillRunning is the reason code of a wait that ended before the operator or barrier did, or before the watermark had risen.
const ReasonStillRunning = "STILL_RUNNING"
