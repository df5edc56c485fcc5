package bounds

import (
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
