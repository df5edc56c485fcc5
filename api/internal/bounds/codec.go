package bounds

import (
	"runtime"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// Incoming takes the place of a request when it is received, so that the receiver can check it first. A gRPC server with [Codec] sets
// Encoded. The HTTP gateway, which has checked the size of the JSON, decodes into Message.
type Incoming struct {
	Message proto.Message
	Encoded []byte
	Decoded bool
}

// Codec is gRPC's protobuf codec, except that it leaves an [Incoming] encoded. An error of a codec would reach the client as an
// internal error, and a codec does not know the caller.
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2(protocodec.Name)} }

type codec struct{ encoding.CodecV2 }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if in, ok := v.(*Incoming); ok {
		in.Encoded = data.Materialize()
		return nil
	}
	return c.CodecV2.Unmarshal(data, v)
}

// Outgoing takes the place of a response, so that the sender learns when gRPC no longer holds it.
type Outgoing struct {
	Message proto.Message
	// Sent is called at least once, from any goroutine.
	Sent func()
}

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	out, ok := v.(*Outgoing)
	if !ok {
		return c.CodecV2.Marshal(v)
	}
	capacity := max(1, proto.Size(out.Message))
	for mem.IsBelowBufferPoolingThreshold(capacity) { // gRPC would not return the buffer
		capacity *= 2
	}
	encoded, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 0, capacity), out.Message)
	if err != nil {
		out.Sent()
		return nil, err
	}
	// gRPC leaves some buffers of closed streams and connections to the garbage collector.
	cleanup := runtime.AddCleanup(&encoded, func(sent func()) { sent() }, out.Sent)
	return mem.BufferSlice{mem.NewBuffer(&encoded, sentNotifier{sent: out.Sent, cleanup: cleanup})}, nil
}

// sentNotifier is the pool of one buffer.
type sentNotifier struct {
	mem.NopBufferPool

	sent    func()
	cleanup runtime.Cleanup
}

func (n sentNotifier) Put(*[]byte) {
	n.cleanup.Stop()
	n.sent()
}
