package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
)

var _ dispatcher.MoneySink = (*Sink)(nil)

// MoneyScale implements [dispatcher.MoneySink]. It asks a new session, which has the database's current settings, and counts against
// the limit on connections like any call.
func (s *Sink) MoneyScale(ctx context.Context, uri string) (scale int, err error) {
	server, err := s.resolve(uri)
	if err != nil || server.Database.MoneyScale == "" {
		return dispatcher.PrintedMoneyScale, err
	}
	pool, release, err := s.pools.Acquire(uri, func() (*Pool, error) { return newPool(server, &s.cfg), nil }, (*Pool).Close)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, release()) }()
	endCall, err := pool.link(&dispatcher.SinkSpec{}).acquire(ctx)
	if err != nil {
		return 0, err
	}
	defer endCall()
	if err := pool.unpooled.QueryRowContext(ctx, server.Database.MoneyScale).Scan(&scale); err != nil {
		return 0, fmt.Errorf("read the currency of the %s: %w", server.Description, err)
	}
	return scale, nil
}
