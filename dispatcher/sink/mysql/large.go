package mysql

import (
	"context"
	"errors"
	"fmt"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
)

// largeValue is the size from which a value might exceed max_allowed_packet.
const largeValue = maxBytes / 2

// checkPacket rejects a value that exceeds max_allowed_packet. The server would drop the connection, which looks transient.
func checkPacket(ctx context.Context, tx sqltoken.Tx, c *dispatcher.Column) error {
	const overhead = 1024
	size := len(c.Value.Text)
	if size < largeValue {
		return nil
	}
	var session, global int
	if err := tx.QueryRowContext(ctx, "SELECT @@session.max_allowed_packet, @@global.max_allowed_packet").Scan(&session, &global); err != nil {
		return fmt.Errorf("read max_allowed_packet: %w", err)
	}
	switch {
	case size+overhead <= session:
		return nil
	case size+overhead > global:
		return packetTooSmall(fmt.Sprintf("a value of %d bytes in column %s", size, c.Name))
	}
	// The global limit has been raised since this session began, and a session keeps its initial limit. End the session, so
	// that the retry gets a new one.
	_, _ = tx.ExecContext(ctx, "KILL CONNECTION_ID()") // it always fails
	return &replica.Error{Reason: replica.ReasonBusy, Text: "max_allowed_packet was raised; the write will be retried in a new session"}
}

// execLarge runs a statement whose arguments may take longer than a lease to send. The session counts as idle during that
// time, so execLarge raises its timeouts for the statement. A newer owner's claim can still kill the session. The statement
// is prepared, which saves escaping and copying the large values.
func execLarge(ctx context.Context, tx sqltoken.Tx, query string, args ...any) (err error) {
	var wait, idle int
	err = tx.QueryRowContext(ctx, "SELECT @@session.wait_timeout, 0 /*M! + @@session.idle_transaction_timeout */").Scan(&wait, &idle)
	if err != nil {
		return fmt.Errorf("read session timeouts: %w", err)
	}
	const set = "SET SESSION wait_timeout = %d /*M! , idle_transaction_timeout = %d */"
	if err := replica.Exec(ctx, tx, fmt.Sprintf(set, 600, 600)); err != nil {
		return err
	}
	// The session returns to the pool, so its timeouts must be restored even if the lease has lapsed. ExecContext would
	// check the lease and refuse, so send the statement as a query.
	defer func() {
		err = errors.Join(err, eachRow(context.WithoutCancel(ctx), tx, fmt.Sprintf(set, wait, idle), nil))
	}()
	stmt, err := tx.PrepareContext(ctx, noTimeout+query)
	if err == nil {
		_, err = stmt.ExecContext(ctx, args...)
		err = errors.Join(err, stmt.Close())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", replica.Clip(query), err)
	}
	return nil
}
