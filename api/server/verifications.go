package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/planning"
)

const (
	// abandonAfter is how long a verification, or its result, is kept without a request for it.
	abandonAfter = time.Minute
	// maxVerifications bounds the requested verifications that run at once.
	maxVerifications = 16
	// maxReportedTables bounds a response.
	maxReportedTables = 1000
)

var errVerificationCanceled = errors.New("the verification was canceled")

// verificationBoard holds the verifications that clients have requested. Like tasks, they are not replicated.
type verificationBoard struct {
	mu   sync.Mutex
	byID map[verificationID]*requestedVerification
}

type verificationID struct{ changefeed, id string }

type requestedVerification struct {
	*verification
	cancel context.CancelCauseFunc
	done   chan struct{}
	err    error // set before done is closed

	idle time.Duration // since the last request; guarded by the board
}

func (r *requestedVerification) isDone() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// VerifyChangefeed implements weir.v1.
func (s *Server) VerifyChangefeed(ctx context.Context, req *weirv1.VerifyChangefeedRequest) (*weirv1.VerifyChangefeedResponse, error) {
	if req.GetId() == "" || len(req.GetId()) > fsm.MaxRequestID {
		return nil, malformed("id", "is missing or longer than 64 bytes")
	}
	if _, err := s.leaderView(); err != nil {
		return nil, err
	}
	view, header, err := s.view(ctx, req)
	if err != nil {
		return nil, err
	}
	id := verificationID{req.GetName(), req.GetId()}
	if req.GetCancel() {
		s.verifications.forget(id)
		return &weirv1.VerifyChangefeedResponse{Header: header}, nil
	}
	r, err := s.joinVerification(ctx, view, id, req)
	if err != nil {
		return nil, err
	}
	waiting, cancel := longPoll(ctx, req.GetWaitMs())
	defer cancel()
	select {
	case <-r.done:
	case <-waiting.Done():
	}
	done := r.isDone()
	if done && r.err != nil {
		s.verifications.forget(id) // a retry starts over, as it must if this server has lost and regained the leadership
		if _, err := s.leaderView(); err != nil {
			return nil, err
		}
		return nil, r.err
	}
	resp := r.report(done)
	resp.Header = header
	return resp, nil
}

// joinVerification returns the verification with the id, and starts it if there is none.
func (s *Server) joinVerification(
	ctx context.Context, view *fsm.View, id verificationID, req *weirv1.VerifyChangefeedRequest,
) (*requestedVerification, error) {
	b := &s.verifications
	b.mu.Lock()
	defer b.mu.Unlock()
	if r := b.byID[id]; r != nil {
		if r.repair != req.GetRepair() || !slices.Equal(r.patterns, req.GetTables()) {
			return nil, malformed("id", "belongs to a verification with other settings")
		}
		r.idle = 0
		return r, nil
	}
	v, err := s.newVerification(view, req.GetName(), req.GetTables())
	if err == nil && req.GetRepair() {
		v.repair = true
		err = checkRunning(view, v.feed)
	}
	if err != nil {
		return nil, err
	}
	if b.running() >= maxVerifications {
		return nil, &Error{Kind: Overloaded, Text: "too many verifications are running; try again when one has ended"}
	}
	running, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	r := &requestedVerification{verification: v, cancel: cancel, done: make(chan struct{})}
	b.byID[id] = r
	s.detach(ctx, func(serving context.Context) {
		defer close(r.done)
		defer context.AfterFunc(serving, func() { cancel(&Error{Kind: ShuttingDown}) })()
		r.err = v.run(running)
	})
	return r, nil
}

func (b *verificationBoard) running() (n int) {
	for _, r := range b.byID {
		if !r.isDone() {
			n++
		}
	}
	return n
}

func (b *verificationBoard) forget(id verificationID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r := b.byID[id]; r != nil {
		r.cancel(errVerificationCanceled)
		delete(b.byID, id)
	}
}

// age ends the verifications whose clients have gone.
func (b *verificationBoard) age(elapsed time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, r := range b.byID {
		r.idle += elapsed
		if r.idle > abandonAfter {
			r.cancel(errVerificationCanceled)
			delete(b.byID, id)
		}
	}
}

// report describes the verification's progress, or its result.
func (v *verification) report(done bool) *weirv1.VerifyChangefeedResponse {
	v.mu.Lock()
	defer v.mu.Unlock()
	resp := &weirv1.VerifyChangefeedResponse{Done: done, Total: uint32(len(v.tables))}
	var listed []*weirv1.TableVerification
	for _, t := range v.tables {
		resp.Rows += t.found.GetRows()
		resp.EstimatedRows += t.found.GetEstimatedRows()
		switch t.found.GetVerdict() {
		case weirv1.TableVerdict_TABLE_VERDICT_EQUAL:
			resp.Equal++
		case weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT:
			resp.Different++
		case weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED:
			resp.NotCompared++
		case weirv1.TableVerdict_TABLE_VERDICT_UNSPECIFIED:
		}
		if done || (t.begun && t.found.GetVerdict() == 0) {
			listed = append(listed, t.found)
		}
	}
	slices.SortFunc(listed, func(a, b *weirv1.TableVerification) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(a.GetTable().GetSchema(), b.GetTable().GetSchema()),
			cmp.Compare(a.GetTable().GetName(), b.GetTable().GetName()))
	})
	for i, t := range listed[:min(len(listed), maxReportedTables)] {
		t = proto.CloneOf(t)
		if i >= maxReportedTables/2 { // keeps the response below gRPC's default limit of 4 MiB
			t.Differences = t.GetDifferences()[:min(len(t.GetDifferences()), planning.MaxDifferences/10)]
		}
		resp.Tables = append(resp.Tables, t)
	}
	return resp
}

func urgency(t *weirv1.TableVerification) int {
	switch {
	case t.GetVerdict() == weirv1.TableVerdict_TABLE_VERDICT_DIFFERENT:
		return 3
	case t.GetVerdict() == weirv1.TableVerdict_TABLE_VERDICT_NOT_COMPARED:
		return 2
	case t.GetRepairedRows() > 0 || t.GetCopiedAgain():
		return 1
	default:
		return 0
	}
}
