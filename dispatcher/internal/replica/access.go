package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
)

// CheckAccess returns an error unless this process can open a new connection to the database.
func (s *Sink) CheckAccess(ctx context.Context, uri string) error {
	server, err := s.resolve(uri)
	if err != nil {
		return err
	}
	pool := newPool(server, &s.cfg)
	defer func() { _ = pool.Close() }() // nothing was written
	conn, err := pool.unpooled.Conn(ctx)
	if err != nil {
		if known, ok := errors.AsType[*Error](pool.translateError(err)); ok {
			return &dispatcher.StopError{Reason: known.Reason, Text: known.Text, NextStep: known.NextStep, MayHeal: true}
		}
		return fmt.Errorf("connect to the sink, %s: %w", server.Description, err)
	}
	_ = conn.Close() // nothing was written
	return nil
}
