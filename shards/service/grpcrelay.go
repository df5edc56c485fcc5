package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// relayStream makes one attempt at one worker, and copies the messages in both directions.
func (f *forwarder) relayStream(ctx context.Context, to destination, in *inbox) (err error) {
	conn, err := f.grpc.acquire(to.Address, f.connect)
	if err != nil {
		return &undelivered{err}
	}
	ctx, attempt := f.supervise(ctx, to)
	defer attempt.end()
	attempt.streaming(f.StreamGrace)
	out, err := conn.NewStream(withTicket(ctx, to), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, in.method, sameAuthority(ctx))
	defer f.grpc.release(conn, err != nil)
	if err != nil {
		return &undelivered{err}
	}
	var sending sync.WaitGroup
	sending.Go(func() { sendAll(ctx, in, out) })
	err = f.relayResponses(ctx, to, out, in)
	attempt.end()
	sending.Wait()
	in.rewind()
	if failed, again := errors.AsType[*undelivered](err); again && in.incomplete {
		return fmt.Errorf("%w: the owner has changed, and the stream is too long to be sent again: %w", ErrNotExecuted, failed.cause)
	}
	return err
}

// sendAll leaves errors to the other direction: a failure of either stream ends that too.
func sendAll(ctx context.Context, in *inbox, out grpc.ClientStream) {
	for {
		m, err := in.next(ctx)
		if errors.Is(err, io.EOF) {
			_ = out.CloseSend()
		}
		if err != nil || out.SendMsg(m) != nil {
			return
		}
	}
}

func (f *forwarder) relayResponses(ctx context.Context, to destination, out grpc.ClientStream, in *inbox) error {
	header, _ := out.Header() // RecvMsg returns the error
	if f.readReceipt(to, header.Get(receiptKey)) != served {
		err := out.RecvMsg(newMessage(in.method, protoreflect.MethodDescriptor.Output))
		if err == nil {
			return missingReceipt(to, "a message")
		}
		return f.checkCall(ctx, to, out.Trailer(), err)
	}
	in.accepted.Store(true)
	header.Delete(receiptKey)
	_ = in.SendHeader(header) // it fails only if the caller has gone
	// A client that does not read blocks the copy, until this stream's handler has returned.
	ended := make(chan error, 1)
	var trailer metadata.MD
	go func() {
		var err error
		trailer, err = copyResponses(out, in)
		ended <- err
	}()
	var err error
	select {
	case <-ctx.Done():
		err = status.FromContextError(ctx.Err()).Err()
	case err = <-ended:
		in.SetTrailer(trailer)
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case endedBySupervision(ctx) != nil:
		return codedError{ErrStopping, codes.Aborted}
	default:
		return err
	}
}

func copyResponses(out grpc.ClientStream, in *inbox) (trailer metadata.MD, _ error) {
	for {
		m := newMessage(in.method, protoreflect.MethodDescriptor.Output)
		if err := out.RecvMsg(m); err != nil {
			return out.Trailer(), err
		}
		if err := in.SendMsg(m); err != nil {
			return nil, err
		}
	}
}
