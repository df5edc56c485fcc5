package server

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// hasUnsafeLibrary reports whether a worker runs the Go library of release 0.3.0. That library's rows in the SQL fence do not say which
// keys a shard has, so nothing revokes them once the group has been created again with another count.
//
// Its registration equals that of a minimal custom worker, and a custom worker need not have a version either. The session's metadata
// tells them apart: only Weir's own client sends a hedge id, and the protocol makes every worker name its cluster. Checking the session
// also stops a worker that has registered before the servers were upgraded.
func hasUnsafeLibrary(ctx context.Context, hello *session.Hello) bool {
	usesOwnClient := hedgeOf(ctx) != ""
	namesCluster := len(metadata.ValueFromIncomingContext(ctx, outcome.MetaCluster)) > 0
	return usesOwnClient && !namesCluster && hello.Version == ""
}

// unsafeLibraryError is a status instead of a Close, after which that library would only reconnect.
func unsafeLibraryError(node fsm.NodeName) error {
	return apierror.Errorf(apierror.Error{Kind: apierror.NodeTooOld}, "worker %s is of release 0.3.0, which newer workers cannot always fence", node).
		Next("upgrade the worker's Weir library, or the binary of weir run")
}
