package commands

import (
	"crypto/sha256"
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// The state machine stores a digest with each verdict, to tell a retry from a different request that reuses the id. By default
// that is the digest of the command. A proposal may carry a fingerprint instead, which is needed whenever two attempts of one
// request can lead to different commands. If the caller is the cause of that, it sends its own fingerprint. If the leader is, it
// hashes the request.

// MaxFingerprint is the size limit of RequestHeader.fingerprint, in bytes.
const MaxFingerprint = 64

// CallerFingerprint returns the digest of the header's fingerprint, and whether it identifies the request with the given id.
//
// If the id already has a verdict under another digest, the request is compared by its content: its first attempt may have had no fingerprint.
func CallerFingerprint(view *fsm.View, header *weirv1.RequestHeader, id string) (fsm.Digest, bool) {
	if header.GetFingerprint() == "" {
		return fsm.Digest{}, false
	}
	digest := FingerprintDigest(header.GetFingerprint())
	first, known := view.Request(fsm.RequestID(id))
	return digest, !known || first.Body == digest
}

// FingerprintDigest returns the digest that is stored for a caller's fingerprint.
func FingerprintDigest(fingerprint string) fsm.Digest {
	return digestOf([]byte("\x00" + fingerprint)) // the input of ContentFingerprint starts with a type name
}

// CachedVerdict returns the verdict of a retry that is recognized by a fingerprint. Such a retry needs no command, and its body
// may no longer yield one.
func CachedVerdict(view *fsm.View, req Request) (fsm.Verdict, bool) {
	first, known := view.Request(fsm.RequestID(req.GetHeader().GetRequestId()))
	if !known || first.Body != FingerprintDigest(req.GetHeader().GetFingerprint()) && first.Body != ContentFingerprint(req) {
		return fsm.Verdict{}, false
	}
	first.Verdict.Replayed = true
	return first.Verdict, true
}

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
