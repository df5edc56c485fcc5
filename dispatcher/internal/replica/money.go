package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/pgtype"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fence/sqltoken"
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

// checkMoneyAsText rejects a text column that the user has created for money, in a database whose currency does not have the printed
// decimals. The source has accepted the table for having that currency, on the assumption that the sink parses the text.
func (d *Database) checkMoneyAsText(ctx context.Context, tx sqltoken.Tx, tbl *Layout, source *schema.Table) error {
	at := slices.IndexFunc(source.Columns, func(col schema.Column) bool {
		have := tbl.Find(col.Name)
		return have != nil && pgtype.IsMoney(col.Type) && !pgtype.IsMoney(have.Declared)
	})
	if at < 0 || d.MoneyScale == "" {
		return nil
	}
	var scale int
	if err := tx.QueryRowContext(ctx, d.MoneyScale).Scan(&scale); err != nil {
		return fmt.Errorf("read the sink's currency: %w", err)
	}
	if err := Exec(ctx, tx, "SET LOCAL lc_monetary = 'C'"); err != nil || scale == dispatcher.PrintedMoneyScale {
		return err
	}
	return tbl.mismatch("column %s would store money as text with two decimals, but the currency has %d", source.Columns[at].Name, scale).
		Next("give it the type money")
}
