package client

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/internal/conns"
)

// serverStream is the current stream of a watch that moves between servers.
type serverStream[M any] struct {
	client *Client
	start  func(context.Context, *conns.Conn) (grpc.ServerStreamingClient[M], error)

	address string
	stream  grpc.ServerStreamingClient[M]
	close   context.CancelFunc
}

// dial opens a stream that lasts as long as ctx. search bounds only the attempt.
func (w *serverStream[M]) dial(ctx, search context.Context, address string) *Error {
	try, cancel := context.WithTimeout(search, w.client.config.Try)
	defer cancel()
	cc, e := w.client.connect(try, address)
	if e != nil {
		return e
	}
	ctx, cancelStream := context.WithCancel(ctx)
	defer context.AfterFunc(try, cancelStream)()
	stream, err := w.start(w.client.pin.outgoing(w.client.allowRelay(ctx, cc)), cc)
	w.address, w.stream, w.close = address, stream, cancelStream
	if err != nil {
		cancelStream()
		return decode(err, address, false)
	}
	return nil
}

func (w *serverStream[M]) receive(ctx context.Context, timeout time.Duration) (*M, *Error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, w.close)()
	var failure *Error
	m, err := w.stream.Recv()
	if err != nil {
		failure = decode(err, w.address, false)
	}
	header, _ := w.stream.Header() // Recv has returned the same error
	return m, w.client.pin.check(w.address, clusterOf(header), failure)
}
