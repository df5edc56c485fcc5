package verification

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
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

type verificationID struct{ changefeed, id string }

func idOf(req *weirv1.VerifyChangefeedRequest) verificationID {
	return verificationID{req.GetName(), req.GetId()}
}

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

// Poll starts the verification that the request names, unless it is running. It returns the result, or the progress so far if the
// context ends first. The verification continues in that case.
func (vr *Verifier) Poll(
	ctx context.Context, view *fsm.View, req *weirv1.VerifyChangefeedRequest,
) (*weirv1.VerifyChangefeedResponse, error) {
	r, err := vr.join(ctx, view, req)
	if err != nil {
		return nil, err
	}
	select {
	case <-r.done:
	case <-ctx.Done():
	}
	done := r.isDone()
	if done && r.err != nil {
		vr.Cancel(req) // a retry starts over, as it must if this server has lost and regained the leadership
		if _, err := vr.host.LeaderView(); err != nil {
			return nil, err
		}
		return nil, r.err
	}
	return r.report(done), nil
}

// join returns the verification with the id, and starts it if there is none.
func (vr *Verifier) join(ctx context.Context, view *fsm.View, req *weirv1.VerifyChangefeedRequest) (*requestedVerification, error) {
	id := idOf(req)
	vr.mu.Lock()
	defer vr.mu.Unlock()
	if r := vr.byID[id]; r != nil {
		if r.repair != req.GetRepair() || !slices.Equal(r.patterns, req.GetTables()) {
			return nil, apierror.Malformed("id", "belongs to a verification with other settings")
		}
		r.idle = 0
		return r, nil
	}
	v, err := vr.newVerification(view, req.GetName(), req.GetTables())
	if err == nil && req.GetRepair() {
		v.repair = true
		err = CheckRunning(view, v.feed)
	}
	if err != nil {
		return nil, err
	}
	if vr.running() >= maxVerifications {
		return nil, &apierror.Error{
			Kind:     apierror.Overloaded,
			Text:     "too many verifications are running",
			NextStep: "try again when one has ended",
		}
	}
	running, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	r := &requestedVerification{verification: v, cancel: cancel, done: make(chan struct{})}
	vr.byID[id] = r
	vr.host.Detach(ctx, func(serving context.Context) {
		defer close(r.done)
		defer context.AfterFunc(serving, func() { cancel(&apierror.Error{Kind: apierror.ShuttingDown}) })()
		r.err = v.run(running)
	})
	return r, nil
}

func (vr *Verifier) running() (n int) {
	for _, r := range vr.byID {
		if !r.isDone() {
			n++
		}
	}
	return n
}

// Cancel ends a requested verification, and discards its result.
func (vr *Verifier) Cancel(req *weirv1.VerifyChangefeedRequest) {
	id := idOf(req)
	vr.mu.Lock()
	defer vr.mu.Unlock()
	if r := vr.byID[id]; r != nil {
		r.cancel(errVerificationCanceled)
		delete(vr.byID, id)
	}
}

// Age advances the idle time of the requested verifications, and ends those whose clients have stopped polling.
func (vr *Verifier) Age(elapsed time.Duration) {
	vr.mu.Lock()
	defer vr.mu.Unlock()
	for id, r := range vr.byID {
		r.idle += elapsed
		if r.idle > abandonAfter {
			r.cancel(errVerificationCanceled)
			delete(vr.byID, id)
		}
	}
}
