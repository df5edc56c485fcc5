package sqltoken

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"
)

// limits configures a database's server-side session timeouts.
type limits struct {
	// set returns the statements to run once on each new connection.
	set func(lease time.Duration) []string
	// check is a query that counts the timeouts missing from the session.
	check string
}

// Connector wraps c to set the session timeouts that the guard requires. The server aborts a statement, lock wait or idle
// transaction after at most one lease, even if the client is unresponsive. Open the sink's pool with it:
//
//	db := sql.OpenDB(sqltoken.PostgreSQL().Connector(connector, lease))
//
// MariaDB and MySQL measure these timeouts in whole seconds, at least one.
func (d Dialect) Connector(c driver.Connector, lease time.Duration) driver.Connector {
	if d.limits.set == nil {
		return c
	}
	return limited{Connector: c, statements: d.limits.set(lease)}
}

type limited struct {
	driver.Connector
	statements []string
}

// Connect opens a connection and sets its timeouts.
func (l limited) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := l.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	execer, ok := conn.(driver.ExecerContext)
	if !ok {
		return nil, errors.Join(errors.New("sqltoken: the driver cannot execute a plain statement"), conn.Close())
	}
	for _, statement := range l.statements {
		if _, err := execer.ExecContext(ctx, statement, nil); err != nil {
			return nil, errors.Join(fmt.Errorf("set session timeouts: %w", err), conn.Close())
		}
	}
	return conn, nil
}
