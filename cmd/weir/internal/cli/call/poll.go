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
	ticker := time.NewTicker(drainPoll)
	defer ticker.Stop()
	for printed := ""; ; {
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
		case <-ticker.C:
		case <-ctx.Done():
			return cmp.Or(x.Err(), ErrPollTimeout)
		}
	}
}

// drainPoll is the polling interval of drain --wait.
const drainPoll = 500 * time.Millisecond
