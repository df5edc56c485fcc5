package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
	"github.com/weir-project/weir/fence/sqltoken"
)

// A changefeed that wrote to its own source would overwrite the application's rows with older ones, or empty its tables for
// a copy. Comparing URIs cannot rule that out, because an alias, a proxy or another user can lead to the same database.
// Comparing stored identifiers cannot either, because a clone of the source has the same ones, and is a valid sink.
//
// An advisory lock does tell, because it exists only in the memory of one running server, and only in one of its databases.
// The sink's session takes a lock with a random key, and the source's reader is asked whether that lock is held.

// maybeSourceQuery is false if the database is certainly not the source, which saves most sink sessions the probe. A
// changefeed reads rows only from a database that has its anchor slot, or a temporary copy of that. The query is also true
// if the database has only the publication, or has no fence table yet, so that not even metadata is written to a source
// whose slot is missing.
const maybeSourceQuery = `SELECT ` + fenceOID + ` IS NULL
	OR EXISTS (SELECT FROM pg_catalog.pg_publication WHERE pubname = $1::text)
	OR EXISTS (SELECT FROM pg_catalog.pg_replication_slots
		WHERE database = pg_catalog.current_database() AND pg_catalog.starts_with(slot_name::text, $1::text))`

// checkNotSource rejects a connection to the database that the changefeed reads.
func checkNotSource(ctx context.Context, conn *sql.Conn, spec *dispatcher.SinkSpec) error {
	var maybe bool
	err := conn.QueryRowContext(ctx, maybeSourceQuery, slotname.Of(spec.Cluster, spec.Changefeed)).Scan(&maybe)
	if err != nil || !maybe {
		return err
	}
	same, err := isSource(ctx, conn, spec.Prober, spec.Source)
	if err != nil || !same {
		return err
	}
	return &dispatcher.StopError{
		Reason:   dispatcher.ReasonSinkIsSource,
		Text:     fmt.Sprintf("the sink %s and the source %s are the same database, so Weir does not write to it", spec.URI, spec.Source),
		NextStep: "correct what their host names point to, or change a URI with weir changefeed update, and resume the changefeed",
	}
}

// isSource reports whether conn is connected to the database that the source URI names.
func isSource(ctx context.Context, conn *sql.Conn, prober dispatcher.LockProber, source string) (bool, error) {
	key := rand.Int64() //nolint:gosec // it only has to differ from the keys of other locks
	if _, err := conn.ExecContext(ctx, "SELECT pg_catalog.pg_advisory_lock($1::bigint)", key); err != nil {
		return false, err
	}
	same, err := prober.IsLocked(ctx, source, key)
	if _, explained := errors.AsType[*dispatcher.StopError](err); err != nil && !explained {
		// Both ends use one driver, so its error would otherwise be attributed to the sink.
		err = &dispatcher.StopError{Reason: dispatcher.ReasonSource, Text: oneLine(err), MayHeal: true}
	}
	// If the session has ended meanwhile, so has the lock, and the probe proves nothing. The unlock then fails.
	_, unlockErr := conn.ExecContext(ctx, "SELECT pg_catalog.pg_advisory_unlock($1::bigint)", key)
	return same, errors.Join(err, unlockErr)
}

// IsSource reports whether a sink URI and a source URI name the same database. It writes nothing.
func IsSource(ctx context.Context, sink, source string, prober dispatcher.LockProber) (same bool, err error) {
	err = withConn(ctx, sink, func(conn *sql.Conn) (err error) {
		same, err = isSource(ctx, conn, prober, source)
		return err
	})
	return same, err
}

// SlotNames lists the replication slots of the database that a sink URI names. A changefeed that reads the database has one.
func SlotNames(ctx context.Context, sink string) (names []string, err error) {
	err = withConn(ctx, sink, func(conn *sql.Conn) error {
		var list string // a slot's name cannot contain a space
		err := conn.QueryRowContext(ctx, "SELECT coalesce(pg_catalog.string_agg(slot_name::text, ' '), '') "+
			"FROM pg_catalog.pg_replication_slots WHERE database = pg_catalog.current_database()").Scan(&list)
		names = strings.Fields(list)
		return err
	})
	return names, err
}

func withConn(ctx context.Context, uri string, use func(*sql.Conn) error) error {
	sink, err := New(Config{})
	if err != nil {
		return err
	}
	return sink.WithFence(uri, func(fence sqltoken.Config) error {
		conn, err := fence.DB.Conn(ctx)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }() // nothing was written
		return use(conn)
	})
}
