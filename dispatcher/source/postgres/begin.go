package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/schema"
	"github.com/weir-project/weir/fsm"
)

// copyFrom returns the start position for an initial copy that is taken at or after the WAL position end. Its ts is end+1,
// which no transaction can have: WAL records are aligned to 8 bytes, and so is every transaction's ts.
func copyFrom(end uint64) fsm.Position { return fsm.Position{TS: end + 1, Stage: fsm.StageNone} }

// isCopyStart reports whether copyFrom has made a position's ts.
func isCopyStart(at fsm.Position) bool { return at.TS == copyFrom(walNeeded(at)).TS }

// Anchor describes a changefeed's persistent replication slot and its start position.
type Anchor struct {
	// Slot names the replication slot that retains the changefeed's WAL. Created is false if it already existed.
	Slot    string
	Created bool
	// Start is the start position for a changefeed with an initial copy.
	Start fsm.Position
	// Plugin is pgoutput or wal2json.
	Plugin string
}

// WithoutRows returns the start position for a changefeed that skips the initial copy.
func (a Anchor) WithoutRows() fsm.Position { return changelog.RowsAt(a.Start.TS) }

// Begin creates a changefeed's anchor slot, or reuses an existing one, and checks the prerequisites for streaming. Creating
// the slot waits for the server's open transactions.
func Begin(ctx context.Context, uri, cluster, changefeed string) (Anchor, error) {
	return CreateTrackedSlot(ctx, uri, SlotName(cluster, changefeed), Setup{}, nil)
}

// CreateTrackedSlot is like [Begin], but takes the slot's name and the tables to publish. A new slot uses pgoutput, unless the URI
// has plugin=wal2json.
//
// If confirm is not nil, the caller must be the only process that is responsible for the slot. CreateTrackedSlot then terminates
// the session of any predecessor that still holds the slot's lock.
func CreateTrackedSlot(ctx context.Context, uri, name string, setup Setup, confirm Confirm) (anchor Anchor, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return Anchor{}, err
	}
	mode := lockShared
	if confirm != nil {
		mode = lockExclusive
	}
	err = loc.withSlowConn(ctx, "create replication slot "+name, func(conn *pgconn.PgConn) error {
		if err := lockSlot(ctx, conn, name, mode, confirm); err != nil {
			return err
		}
		slot, created, err := loc.establish(ctx, conn, name, &setup)
		if err != nil {
			return err
		}
		if slot.Status == slotLost {
			return loc.slotLost(name, "has lost its WAL; remove it with weir source slots --drop "+name)
		}
		anchor = Anchor{Slot: name, Created: created, Start: copyFrom(slot.Confirmed.TS), Plugin: slot.plugin}
		if err := loc.tryStream(ctx, name, slot.plugin); err != nil {
			return err
		}
		return loc.requestExisting(ctx, conn, name, slot.plugin, &setup)
	})
	return anchor, err
}

// establish returns the anchor. If there is none, it chooses the plug-in and creates the anchor.
func (l *location) establish(ctx context.Context, conn *pgconn.PgConn, name string, setup *Setup) (s Slot, created bool, err error) {
	s, exists, err := findSlot(ctx, conn, name)
	plugin := s.plugin
	if err == nil && !exists {
		plugin, err = l.choosePlugin(ctx, conn, name, setup)
	}
	if err == nil {
		err = l.checkTrigger(ctx, conn, plugin)
	}
	if err != nil {
		return Slot{}, false, err
	}
	// The publication must exist before the slot, because pgoutput looks it up as of each transaction that it decodes.
	// Creating the slot waits for open transactions, so the slot decodes none that is older than the publication.
	return ensureAnchor(ctx, conn, name, plugin)
}

// choosePlugin returns the plug-in for a new anchor, and creates the publication for pgoutput. It leaves none behind if
// that fails.
func (l *location) choosePlugin(ctx context.Context, conn *pgconn.PgConn, name string, setup *Setup) (string, error) {
	if l.plugin != wal2json {
		err := l.setUpPublication(ctx, conn, name, setup.Tables)
		if err != nil {
			return "", errors.Join(err, dropPublication(ctx, conn, name))
		}
		return pgoutput, nil
	}
	if setup.Existing == schema.CopyReplace {
		return "", &dispatcher.StopError{Reason: ReasonNeedsPgoutput, Text: "replacing existing rows needs pgoutput", NextStep: "remove plugin=wal2json"}
	}
	return wal2json, l.checkWal2jsonEncoding(conn)
}

func (l *location) checkWal2jsonEncoding(conn *pgconn.PgConn) error {
	encoding := conn.ParameterStatus("server_encoding")
	if encoding == "UTF8" || encoding == "SQL_ASCII" {
		return nil
	}
	return &dispatcher.StopError{
		Reason:   ReasonEncoding,
		Text:     fmt.Sprintf("%s has the encoding %s, which wal2json does not convert", l.describe(), encoding),
		NextStep: "use pgoutput: run weir source install, and remove plugin=wal2json from the source URI",
	}
}

// tryStream opens a replication connection and copies the anchor, because some configuration errors appear only then.
func (l *location) tryStream(ctx context.Context, anchor, plugin string) error {
	conn, err := l.connect(ctx, true)
	if err != nil {
		return err
	}
	defer closeConn(conn)
	if _, err := copyAnchor(ctx, conn, anchor, plugin); err != nil {
		return l.translateError("read from slot "+anchor, err)
	}
	return nil
}

// Now returns the start position for a table that is added to a running changefeed: an initial copy, followed by the changes
// from the current end of the WAL.
func Now(ctx context.Context, uri string) (start fsm.Position, err error) {
	loc, err := parseURI(uri)
	if err != nil {
		return fsm.Position{}, err
	}
	err = loc.withConn(ctx, "get the current WAL position", func(conn *pgconn.PgConn) (err error) {
		start, err = freshStart(ctx, conn)
		return err
	})
	return start, err
}

// freshStart returns the start of a copy that no changefeed has passed. At an idle source, the watermark is already beyond the copy that
// would start at the end of the WAL. Taking a transaction id appends an empty commit, which moves that end.
func freshStart(ctx context.Context, conn *pgconn.PgConn) (fsm.Position, error) {
	if _, err := queryParams(ctx, conn, "SELECT txid_current()"); err != nil {
		return fsm.Position{}, err
	}
	end, err := walEnd(ctx, conn)
	return copyFrom(end), err
}

func walEnd(ctx context.Context, conn *pgconn.PgConn) (uint64, error) {
	row, err := singleRow(queryParams(ctx, conn, "SELECT pg_current_wal_insert_lsn()"))
	if err != nil {
		return 0, err
	}
	end, err := pglogrepl.ParseLSN(row.at(0))
	return uint64(end), err
}

// CheckStart rejects a position that the server's WAL has not reached, with [ReasonBeyondWAL].
func CheckStart(ctx context.Context, uri string, start fsm.Position) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	return loc.withConn(ctx, "check the start position", func(conn *pgconn.PgConn) error { return loc.checkStart(ctx, conn, start) })
}

// checkStart rejects a position beyond the end of the WAL. The error is permanent on purpose: a retry would succeed once
// the WAL had grown past the position, and the changefeed would silently skip everything written until then.
func (l *location) checkStart(ctx context.Context, conn *pgconn.PgConn, start fsm.Position) error {
	end, err := walEnd(ctx, conn)
	if err != nil {
		return l.translateError("get the current WAL position", err)
	}
	if start.TS <= copyFrom(end).TS {
		return nil
	}
	return &dispatcher.StopError{
		Reason: ReasonBeyondWAL,
		Text: fmt.Sprintf("%s: position %v is beyond the end of the WAL (%d, LSN %v), so changes up to it would be skipped",
			l.describe(), start, end, pglogrepl.LSN(end)),
		NextStep: fmt.Sprintf("for a new changefeed or table omit --start; after a failover or restore %s", l.recopyRemedy()),
	}
}
