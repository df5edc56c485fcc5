package server

import (
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// VerifyChangefeed implements weir.v1.
func (s *Server) VerifyChangefeed(ctx context.Context, req *weirv1.VerifyChangefeedRequest) (*weirv1.VerifyChangefeedResponse, error) {
	if req.GetId() == "" || len(req.GetId()) > fsm.MaxRequestID {
		return nil, apierror.Malformed("id", "is missing or longer than 64 bytes")
	}
	if _, err := s.host.LeaderView(); err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	if req.GetCancel() {
		s.coordinator.Verifications().Cancel(req)
		return &weirv1.VerifyChangefeedResponse{Header: header}, nil
	}
	if seen := req.GetSeenIndex(); seen != 0 {
		if v := view.CheckUnchanged(&fsm.ScheduleVerification{Name: req.GetName()}, seen); !v.OK() { // that command has the same object
			return nil, s.host.Rejection(v)
		}
	}
	waiting, cancel := longPoll(ctx, req.GetWaitMs())
	defer cancel()
	resp, err := s.coordinator.Verifications().Poll(waiting, view, req)
	if err != nil {
		return nil, err
	}
	resp.Header = header
	return resp, nil
}

// ScheduleVerification implements weir.v1.
func (s *Server) ScheduleVerification(
	ctx context.Context, req *weirv1.ScheduleVerificationRequest,
) (*weirv1.ScheduleVerificationResponse, error) {
	v, err := s.mutate(ctx, req)
	if err != nil {
		return nil, err
	}
	return &weirv1.ScheduleVerificationResponse{Header: s.verdictHeader(v)}, nil
}
