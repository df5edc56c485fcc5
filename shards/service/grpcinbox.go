package service

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// inbox reads the messages of a stream's client, and keeps them so that another attempt can read them again. It has one reader at a time.
type inbox struct {
	grpc.ServerStream

	method string
	limit  int
	// accepted means that an owner has the stream, so that there will be no other attempt.
	accepted atomic.Bool

	kept       []proto.Message
	size, read int
	// incomplete means that a message was read and not kept.
	incomplete bool
	err        error
	pending    chan arrival // of a receive that an attempt has left behind
}

type arrival struct {
	message proto.Message
	err     error
}

func (in *inbox) first() any {
	defer in.rewind()
	if m, err := in.next(in.Context()); err == nil {
		return m
	}
	return nil
}

func (in *inbox) rewind() { in.read = 0 }

// next can be canceled without losing a message.
func (in *inbox) next(ctx context.Context) (proto.Message, error) {
	if in.read < len(in.kept) {
		in.read++
		return in.kept[in.read-1], nil
	}
	if in.err != nil {
		return nil, in.err
	}
	if in.pending == nil {
		pending := make(chan arrival, 1)
		in.pending = pending
		go func() {
			m := newMessage(in.method, protoreflect.MethodDescriptor.Input)
			pending <- arrival{m, in.ServerStream.RecvMsg(m)}
		}()
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case a := <-in.pending:
		in.pending, in.err = nil, a.err
		if a.err == nil {
			in.keep(a.message)
		}
		return a.message, a.err
	}
}

// messageOverhead is roughly the memory that an empty message takes.
const messageOverhead = 64

func (in *inbox) keep(m proto.Message) {
	if in.size > in.limit || in.accepted.Load() {
		in.kept, in.incomplete = nil, true
		return
	}
	in.kept = append(in.kept, m)
	in.size += proto.Size(m) + messageOverhead
	in.read++
}

// RecvMsg is for a handler in this process.
func (in *inbox) RecvMsg(into any) error {
	if in.read >= len(in.kept) && in.pending == nil && in.err == nil {
		return in.ServerStream.RecvMsg(into)
	}
	m, err := in.next(in.Context())
	if err != nil {
		return err
	}
	codec := encoding.GetCodecV2(protocodec.Name) // the types differ if the method's is not registered
	data, err := codec.Marshal(m)
	if err != nil {
		return err
	}
	defer data.Free()
	return codec.Unmarshal(data, into)
}
