package cli

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/weir-project/weir/api/client"
)

var errPollTimeout = errors.New("the wait has timed out")

// poll calls check and prints the progress that it returns, until that is empty. It waits out an unavailable cluster, and returns
// errPollTimeout after the limit.
func (x *call) poll(limit time.Duration, check func(context.Context, *client.Client) (progress string, _ error)) error {
	api, err := x.connect()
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
			x.progress(&printed, progress)
		case ctx.Err() != nil:
		case classify(err).Class == client.NotProposed:
			x.progress(&printed, "cluster unavailable: "+classify(err).Error())
		default:
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return cmp.Or(x.Err(), errPollTimeout)
		}
	}
}
