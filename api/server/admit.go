package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	// ChunkSize is how many operators of a batch are proposed together.
	ChunkSize = 256
	// maxBatchID leaves room for the item's number in its request id.
	maxBatchID = fsm.MaxRequestID - len("#4095") - 1
	// maxManyID leaves room for the chunk's number in its request id.
	maxManyID = fsm.MaxRequestID - len("#4294967295")
)

// AdmitOperator implements weir.v1.
func (s *Server) AdmitOperator(
	ctx context.Context, req *weirv1.AdmitOperatorRequest,
) (*weirv1.AdmitOperatorResponse, error) {
	s.awaitArrivals(ctx, req.GetOperator())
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

// AdmitBatch implements weir.v1. Each operator is a command with a request id of its own.
func (s *Server) AdmitBatch(ctx context.Context, req *weirv1.AdmitBatchRequest) (*weirv1.AdmitBatchResponse, error) {
	operators, err := s.batchOperators(req.GetHeader(), req.GetOperators(), maxBatchID)
	if err != nil {
		return nil, err
	}
	parts := make([]batchPart, len(operators))
	for i := range operators {
		parts[i] = batchPart{number: uint32(i), command: &operators[i], operators: 1}
	}
	header, verdicts, err := s.admitParts(ctx, req.GetHeader(), parts)
	if err != nil {
		return nil, err
	}
	return &weirv1.AdmitBatchResponse{Header: header, Verdicts: verdicts}, nil
}

// AdmitMany implements weir.v1. Each chunk of operators is a command with a request id of its own, unless the request is atomic.
func (s *Server) AdmitMany(ctx context.Context, req *weirv1.AdmitManyRequest) (*weirv1.AdmitManyResponse, error) {
	if req.GetAllOrNothing() {
		v, err := s.mutate(ctx, req)
		if err != nil {
			return nil, err
		}
		return &weirv1.AdmitManyResponse{Header: s.verdictHeader(v), Verdicts: s.itemVerdicts(v, len(req.GetOperators()))}, nil
	}
	operators, err := s.batchOperators(req.GetHeader(), req.GetOperators(), maxManyID)
	if err != nil {
		return nil, err
	}
	var parts []batchPart
	for chunk := range slices.Chunk(operators, ChunkSize) {
		number := req.GetFirstChunk() + uint32(len(parts))
		parts = append(parts, batchPart{number: number, command: &fsm.AdmitMany{Items: chunk}, operators: len(chunk)})
	}
	header, verdicts, err := s.admitParts(ctx, req.GetHeader(), parts)
	if err != nil {
		return nil, err
	}
	return &weirv1.AdmitManyResponse{Header: header, Verdicts: verdicts}, nil
}

// batchPart is one command of a batch. It is deduplicated under the request id ID#number.
type batchPart struct {
	number    uint32
	command   fsm.Command
	operators int
}

// admitParts proposes the parts in order, up to ChunkSize operators at a time, and returns a verdict for each operator. A retry of
// the whole call gets the cached verdicts, and applies only the remaining parts. Only the last part may be smaller than the first.
func (s *Server) admitParts(
	ctx context.Context, header *weirv1.RequestHeader, parts []batchPart,
) (*weirv1.ResponseHeader, []*weirv1.AdmitVerdict, error) {
	var decided []*weirv1.AdmitVerdict
	whole := fsm.Verdict{Replayed: true}
	for together := range slices.Chunk(parts, ChunkSize/parts[0].operators) {
		proposals := make([]fsm.Proposal, len(together))
		for i, part := range together {
			proposals[i] = s.host.Proposal(header, header.GetRequestId()+"#"+strconv.FormatUint(uint64(part.number), 10), part.command)
		}
		verdicts, err := s.host.ProposeAll(ctx, proposals...)
		if err != nil {
			return nil, nil, apierror.Partial(err, len(decided))
		}
		for i, v := range verdicts {
			// A transient rejection of one part fails the whole call, so that the client retries it.
			if !v.OK() && apierror.ReasonClass(v.Reason) == outcome.NotProposed {
				return nil, nil, apierror.Partial(s.host.Rejection(v), len(decided))
			}
			decided = append(decided, s.itemVerdicts(v, together[i].operators)...)
			whole.Index, whole.Replayed = max(whole.Index, v.Index), whole.Replayed && v.Replayed
		}
	}
	return s.verdictHeader(whole), decided, nil
}

// batchOperators checks a batch, and converts its operators.
func (s *Server) batchOperators(header *weirv1.RequestHeader, specs []*weirv1.OperatorSpec, maxID int) ([]fsm.AdmitOperator, error) {
	if err := s.checkBatch(len(specs), header.GetRequestId(), maxID); err != nil {
		return nil, err
	}
	return commands.AdmitOperators(specs)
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

// itemVerdicts returns the verdicts of a command's n operators. If the verdict has no items, or rejects the whole command, it applies
// to each of them.
func (s *Server) itemVerdicts(v fsm.Verdict, n int) []*weirv1.AdmitVerdict {
	verdicts := make([]*weirv1.AdmitVerdict, n)
	for i := range verdicts {
		item := v
		if v.OK() && i < len(v.Items) {
			item = fsm.Verdict{Reason: v.Items[i].Reason, Facts: v.Items[i].Facts, Index: v.Index, Replayed: v.Replayed}
		}
		verdicts[i] = s.itemVerdict(item)
	}
	return verdicts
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
