package client

import (
	"errors"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// TLSFiles are the paths of the cluster's CA bundle and of the client's certificate and key, as written by
// `weir tls issue`.
type TLSFiles struct{ CA, Cert, Key string }

// isTLS reports whether a certificate or the TLS configuration prevented the connection.
func (e *Error) isTLS() bool {
	_, ok := errors.AsType[*identity.Error](e.Err)
	return ok
}

// tlsRejection returns the error that ends a call after a round of failed attempts, or nil to keep trying. Retrying is
// pointless if no server responded and TLS failed with most of them; one server's bad certificate is only an outage.
func tlsRejection(round []*Error) *Error {
	var failures []*Error
	for _, e := range round {
		if e.isTLS() {
			failures = append(failures, e)
		} else if e.Reason != outcome.ReasonUnreachable {
			return nil
		}
	}
	if 2*len(failures) <= len(round) {
		return nil
	}
	rejection := *failures[0]
	rejection.Class = Rejected
	return &rejection
}
