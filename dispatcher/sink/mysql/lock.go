package mysql

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// ddlLock is the named server lock that serializes a changefeed's schema changes.
type ddlLock struct {
	link *replica.Link
	name string
}

// lockName returns a hash that includes the database, because lock names are limited in length and global to the server.
func lockName(database string, spec *dispatcher.SinkSpec) string {
	sum := sha256.Sum256([]byte(database + "\x00" + spec.Cluster + "\x00" + spec.Changefeed))
	return "weir/" + hex.EncodeToString(sum[:20])
}

// acquire implements [replica.Exclusive]. The lock belongs to the holder's session, so waiting for it also waits for every
// statement that the holder has sent. If the holder does not finish within [replica.SinkConfig.Patience], and the caller's
// token is still the newest, acquire kills the holder's session. It cannot tell whether that holder is stale.
func (l *ddlLock) acquire(ctx context.Context, checkToken func(context.Context) error) (conn *sql.Conn, release func(), err error) {
	conn, err = l.link.Unpooled(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := l.wait(ctx, conn, checkToken); err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return conn, func() { _ = conn.Close() }, nil // ending the session releases the lock
}

func (l *ddlLock) wait(ctx context.Context, conn *sql.Conn, checkToken func(context.Context) error) error {
	for {
		var got sql.NullInt64
		if err := conn.QueryRowContext(ctx, "SELECT GET_LOCK(?, ?)", l.name, l.link.TerminateTimeout().Seconds()).Scan(&got); err != nil {
			return fmt.Errorf("wait for the changefeed's DDL lock: %w", err)
		}
		if got.Int64 == 1 {
			return nil
		}
		var holder sql.NullInt64
		if err := conn.QueryRowContext(ctx, "SELECT IS_USED_LOCK(?)", l.name).Scan(&holder); err != nil {
			return fmt.Errorf("find the holder of the changefeed's DDL lock: %w", err)
		}
		if !holder.Valid {
			continue
		}
		if err := checkToken(ctx); err != nil {
			return err
		}
		if _, err := conn.ExecContext(ctx, fmt.Sprintf("KILL %d", holder.Int64)); err != nil && !hasErrorNumber(err, unknownThread) {
			return fmt.Errorf("kill session %d, which holds the changefeed's DDL lock: %w", holder.Int64, err)
		}
	}
}
