package sqlite

import (
	"context"

	"github.com/weir-project/weir/dispatcher/internal/verify"
	"github.com/weir-project/weir/fence/sqltoken"
)

// ReadBack calls use with read access to the file, for a comparison with the source. It changes no replica, and fails if this
// machine lacks the file.
func (s *Sink) ReadBack(ctx context.Context, uri string, owner verify.Owner, use func(verify.Sink) error) error {
	return s.WithFence(uri, func(fence sqltoken.Config) error { return dialect().ReadBack(ctx, fence, verify.SQLite, owner, use) })
}
