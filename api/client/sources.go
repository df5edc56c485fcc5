package client

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
)

const (
	// agentAttemptTimeout applies to a read that waits for an agent. A retry would start the work over.
	agentAttemptTimeout = 5 * time.Minute
	// pollAttemptTimeout is twice as long as the leader holds a poll.
	pollAttemptTimeout = 2 * time.Second
)

// Sources returns the service that inspects and prepares sources through an agent. Its calls are retried like all
// others, and headers are optional.
func (c *Client) Sources() weirv1.SourcesClient {
	return weirv1.NewSourcesClient(slowCaller{caller{client: c}, agentAttemptTimeout})
}

// NodeTasks returns the service from which an agent takes tasks.
func (c *Client) NodeTasks() weirv1.NodeTasksClient {
	return weirv1.NewNodeTasksClient(slowCaller{caller{client: c}, pollAttemptTimeout})
}

// AbandonChangefeed removes a changefeed without dropping its replication slot. A non-zero id must be the changefeed's.
func (c *Client) AbandonChangefeed(ctx context.Context, name string, id uint64) (*weirv1.ResponseHeader, error) {
	resp, err := c.changefeeds.RemoveChangefeed(ctx, &weirv1.RemoveChangefeedRequest{Name: name, KeepSlot: true, ExpectId: id})
	return resp.GetHeader(), err
}

// slowCaller gives each server more time than Config.Try.
type slowCaller struct {
	caller
	attemptTimeout time.Duration
}

// Invoke implements grpc.ClientConnInterface.
func (c slowCaller) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	ctx, cancel := c.client.withCallTimeout(ctx)
	defer cancel()
	k := &call{client: c.client, method: method, attemptTimeout: c.attemptTimeout}
	k.req, _ = args.(proto.Message) // only generated clients call it
	k.resp, _ = reply.(proto.Message)
	if e := k.run(ctx); e != nil {
		return e
	}
	return nil
}
