package serve

import (
	"context"
	"errors"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/session"
)

// errServerFenced suppresses the heartbeats of an embedded agent.
var errServerFenced = errors.New("the server of this process has lost contact with the leader, so its node sends no heartbeat")

// tiedDialer ties an embedded agent to its server. While the server has no contact with the leader, the node sends no
// heartbeats, so its lease expires and both are fenced.
type tiedDialer struct {
	dispatcher.Dialer
	contact func() bool
}

// Open opens a session unless the server is out of contact.
func (d tiedDialer) Open(ctx context.Context, h session.Hello) (session.NodeStream, error) {
	if !d.contact() {
		return nil, errServerFenced
	}
	stream, err := d.Dialer.Open(ctx, h)
	if err != nil {
		return nil, err
	}
	return tiedStream{NodeStream: stream, contact: d.contact}, nil
}

type tiedStream struct {
	session.NodeStream
	contact func() bool
}

// Send sends m, or closes the session if the server is out of contact.
func (s tiedStream) Send(m session.FromNode) error {
	if !s.contact() {
		s.Close()
		return errServerFenced
	}
	return s.NodeStream.Send(m)
}
