package commands

import (
	"crypto/sha256"
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/fsm"
)

// The state machine stores a digest with each verdict, to tell a retry from a different request that reuses the id. By default
// that is the digest of the command. A proposal may carry a fingerprint instead, which is needed whenever two attempts of one
// request can lead to different commands.

// ContentFingerprint hashes a request's type and body, without the header. It identifies a request whose command the leader
// derives from things that change, such as the source's current position.
func ContentFingerprint(req Request) fsm.Digest {
	body := proto.Clone(req).ProtoReflect()
	body.Clear(body.Descriptor().Fields().ByName("header"))
	// The request has been decoded, so it can be encoded.
	raw, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte(body.Descriptor().FullName()+"\x00"), body.Interface())
	return digestOf(raw)
}

func digestOf(data []byte) fsm.Digest {
	sum := sha256.Sum256(data)
	return fsm.Digest{A: binary.BigEndian.Uint64(sum[:]), B: binary.BigEndian.Uint64(sum[8:])}
}
