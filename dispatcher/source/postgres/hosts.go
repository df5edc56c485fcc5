package postgres

import (
	"context"
	"errors"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// A URI may list all servers that can become the primary. The driver could try them itself, but it would send every host the
// first one's password from the password file, and would wait for an unreachable first host at each new connection.

// lastReached has the index of the host that last accepted a connection, for each list of several hosts.
//
//nolint:gochecknoglobals // tasks call this package's functions without a Source
var lastReached sync.Map

// connect opens a session at the first host that accepts it, beginning with the one that did so last. With replication set, the
// session can also stream the WAL. Ordinary sessions must be opened only by the pool, which limits their number.
func (l *location) connect(ctx context.Context, replication bool) (*pgconn.PgConn, error) {
	stored, _ := lastReached.Load(l.Hosts)
	first, _ := stored.(int)
	var failures []error
	for n := range l.configs {
		i := (first + n) % len(l.configs)
		host := *l
		host.config = l.configs[i]
		conn, err := host.connectHost(ctx, replication)
		if err == nil {
			if i != first {
				lastReached.Store(l.Hosts, i)
			}
			return conn, nil
		}
		if len(l.configs) == 1 {
			return nil, err
		}
		failures = append(failures, err)
		if ctx.Err() != nil { // a caller with a short deadline must not spend it on the same host again
			lastReached.Store(l.Hosts, (i+1)%len(l.configs))
			break
		}
	}
	return nil, errors.Join(failures...)
}
