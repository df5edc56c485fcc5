package server

import (
	"context"
	"strconv"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/commands"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

const (
	// ChunkSize is how many operators of an AdmitMany without all-or-nothing are decided in one entry.
	ChunkSize = 256
	// maxManyID leaves room for the chunk's number in its request id.
	maxManyID = fsm.MaxRequestID - len("#4294967295")
)

// AdmitMany implements weir.v1.
func (s *Server) AdmitMany(ctx context.Context, req *weirv1.AdmitManyRequest) (*weirv1.AdmitManyResponse, error) {
	if !req.GetAllOrNothing() {
		return s.admitChunks(ctx, req)
	}
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.AdmitManyResponse{Header: s.verdictHeader(v), Verdicts: s.itemVerdicts(v, len(req.GetOperators()))}, nil
}

// admitChunks proposes the operators in chunks. Each chunk has its own request id, so a retry of the whole call returns the
// cached verdicts and applies only the remaining chunks.
func (s *Server) admitChunks(ctx context.Context, req *weirv1.AdmitManyRequest) (*weirv1.AdmitManyResponse, error) {
	specs, id := req.GetOperators(), req.GetHeader().GetRequestId()
	if err := s.checkBatch(len(specs), id, maxManyID); err != nil {
		return nil, err
	}
	whole, err := commands.AdmitMany(req)
	if err != nil {
		return nil, err
	}
	resp, last := &weirv1.AdmitManyResponse{Verdicts: make([]*weirv1.AdmitVerdict, 0, len(specs))}, fsm.Verdict{}
	for chunk := req.GetFirstChunk(); len(whole.Items) > 0; chunk++ {
		n := min(len(whole.Items), ChunkSize)
		part := &fsm.AdmitMany{Items: whole.Items[:n]}
		verdicts, err := s.host.ProposeAll(ctx, s.host.Proposal(req.GetHeader(), id+"#"+strconv.FormatUint(uint64(chunk), 10), part))
		if err == nil && apierror.ReasonClass(verdicts[0].Reason) == outcome.NotProposed {
			err = s.host.Rejection(verdicts[0])
		}
		if err != nil {
			return nil, apierror.Partial(err, len(resp.GetVerdicts()))
		}
		last, whole.Items = verdicts[0], whole.Items[n:]
		resp.Verdicts = append(resp.Verdicts, s.itemVerdicts(last, n)...)
	}
	resp.Header = s.verdictHeader(last)
	return resp, nil
}

// itemVerdicts returns the verdicts of an AdmitMany's n items. A rejection of the whole command applies to every item.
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
