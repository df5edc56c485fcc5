package server

import (
	"context"
	"fmt"
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	// maxEntryCommands is how many commands of a batch are proposed together.
	maxEntryCommands = 256
	// maxBatchID leaves room for the item's number in its request id.
	maxBatchID = fsm.MaxRequestID - len("#4095") - 1
)

// AdmitOperator implements weir.v1.
func (s *Server) AdmitOperator(
	ctx context.Context, req *weirv1.AdmitOperatorRequest,
) (*weirv1.AdmitOperatorResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.AdmitOperatorResponse{Header: s.verdictHeader(v), Admission: admission(v)}, nil
}

func admission(v fsm.Verdict) *weirv1.Admission {
	return &weirv1.Admission{
		OpId: uint64(v.Facts.Operator), Dispatcher: uint64(v.Facts.Dispatcher), Epoch: uint64(v.Facts.Epoch),
		Index: v.Index, Replayed: v.Replayed,
	}
}

// AdmitBatch implements weir.v1. Each item has its own request id, so a retry of the whole call returns the cached verdicts
// and applies only the remaining items.
func (s *Server) AdmitBatch(ctx context.Context, req *weirv1.AdmitBatchRequest) (*weirv1.AdmitBatchResponse, error) {
	proposals, err := s.batch(req)
	if err != nil {
		return nil, err
	}
	resp := &weirv1.AdmitBatchResponse{Verdicts: make([]*weirv1.AdmitVerdict, 0, len(proposals))}
	last := fsm.Verdict{}
	for len(proposals) > 0 {
		n := min(len(proposals), maxEntryCommands)
		verdicts, err := s.host.ProposeAll(ctx, proposals[:n]...)
		if err != nil {
			return nil, apierror.Partial(err, len(resp.GetVerdicts()))
		}
		for _, v := range verdicts {
			// A transient rejection of one item fails the whole call, so that the client retries it.
			if err := s.host.Rejection(v); err != nil && apierror.ReasonClass(v.Reason) == outcome.NotProposed {
				return nil, apierror.Partial(err, len(resp.GetVerdicts()))
			}
			resp.Verdicts = append(resp.Verdicts, s.itemVerdict(v))
			if v.Index >= last.Index {
				last.Index = v.Index
			}
		}
		proposals = proposals[n:]
	}
	resp.Header = s.verdictHeader(last)
	return resp, nil
}

func (s *Server) batch(req *weirv1.AdmitBatchRequest) ([]fsm.Proposal, error) {
	specs, id := req.GetOperators(), req.GetHeader().GetRequestId()
	if err := s.checkBatch(len(specs), id, maxBatchID); err != nil {
		return nil, err
	}
	proposals := make([]fsm.Proposal, len(specs))
	for i, spec := range specs {
		command, err := commands.AdmitOperator("operators["+strconv.Itoa(i)+"]", spec)
		if err != nil {
			return nil, err
		}
		proposals[i] = s.host.Proposal(req.GetHeader(), id+"#"+strconv.Itoa(i), command)
	}
	return proposals, nil
}

// checkBatch rejects a batch that is empty or too large. Its parts get the request id with a suffix such as #0, so the id
// may have at most maxID bytes.
func (s *Server) checkBatch(items int, id string, maxID int) error {
	switch {
	case items == 0:
		return apierror.Malformed("operators", "is empty")
	case items > s.limits.Batch:
		return &apierror.Error{
			Kind: apierror.TooLarge, Have: uint64(items), Want: uint64(s.limits.Batch),
			Text:     fmt.Sprintf("a batch of %s operators is too large", strconv.Itoa(items)),
			NextStep: fmt.Sprintf("split it into batches of at most %s", strconv.Itoa(s.limits.Batch)),
		}
	case len(id) > maxID:
		return apierror.Malformed("header.request_id", "of a batch may have at most "+strconv.Itoa(maxID)+" bytes")
	default:
		return nil
	}
}

func (s *Server) itemVerdict(v fsm.Verdict) *weirv1.AdmitVerdict {
	err := s.host.Rejection(v)
	if err == nil {
		return &weirv1.AdmitVerdict{Verdict: &weirv1.AdmitVerdict_Admission{Admission: admission(v)}}
	}
	r := s.toWireError(err, true)
	r.facts[outcome.FactClass] = r.class.String()
	return &weirv1.AdmitVerdict{Verdict: &weirv1.AdmitVerdict_Refusal{Refusal: &weirv1.Refusal{
		Reason: r.reason, Message: r.parts.Line(), Facts: r.facts, Code: int32(r.code),
	}}}
}
