package call

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/client"
)

// ErrPollTimeout ends a [Call.Poll] that has reached its limit.
var ErrPollTimeout = errors.New("the wait has timed out")

// Poll calls check and prints the progress that it returns, until that is empty. It waits out an unavailable cluster, and returns
// errPollTimeout after the limit.
func (x *Call) Poll(limit time.Duration, check func(context.Context, *client.Client) (progress string, _ error)) error {
	api, err := x.Connect()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(x.Context, limit)
	defer cancel()
	for began, printed := time.Now(), ""; ; {
		switch progress, err := check(ctx, api); {
		case err == nil && progress == "":
			return nil
		case err == nil:
			x.Progress(&printed, progress)
		case ctx.Err() != nil:
		case Classify(err).Class == client.NotProposed:
			x.Progress(&printed, "cluster unavailable: "+Classify(err).Error())
		default:
			return err
		}
		select {
		case <-time.After(min(max(time.Since(began)/4, shortestPause), longestPause)):
		case <-ctx.Done():
			return cmp.Or(x.Err(), ErrPollTimeout)
		}
	}
}

// Between these bounds, Poll pauses for a quarter of the time that it has waited. It thus adds little to a short wait, and sends few
// requests during a long one.
const shortestPause, longestPause = 20 * time.Millisecond, 500 * time.Millisecond
