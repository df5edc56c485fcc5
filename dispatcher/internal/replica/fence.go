package replica

import (
	"errors"

	"github.com/weir-project/weir/fence/sqltoken"
)

// WithFence calls use with access to the database's fence table, as [sqltoken.Release] needs. It creates no tables.
func (s *Sink) WithFence(uri string, use func(sqltoken.Config) error) error {
	server, err := s.resolve(uri)
	if err != nil {
		return err
	}
	pool := newPool(server, &s.cfg)
	return errors.Join(use(sqltoken.Config{DB: pool.unpooled, Dialect: server.Dialect, GaveUp: server.GaveUp}), pool.Close())
}
