package postgres

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/internal/changelog"
)

// The reasons for which a dispatcher stops, as they stand in [dispatcher.StopError].
const (
	// ReasonInvalidSource: the URI cannot be used.
	ReasonInvalidSource = "INVALID_SOURCE"
	// ReasonWALLevel: the server does not write what logical decoding needs.
	ReasonWALLevel = "WAL_LEVEL"
	// ReasonPluginMissing: wal2json is not installed at the server.
	ReasonPluginMissing = "OUTPUT_PLUGIN_MISSING"
	// ReasonPluginRefused: the server does not let wal2json decode.
	ReasonPluginRefused = "OUTPUT_PLUGIN_REFUSED"
	// ReasonSlotsFull: every replication slot of the server is in use.
	ReasonSlotsFull = "REPLICATION_SLOTS_FULL"
	// ReasonSendersFull: every connection for replication is in use.
	ReasonSendersFull = "WAL_SENDERS_FULL"
	// ReasonNoRight: the user lacks a right at the server.
	ReasonNoRight = "SOURCE_ACCESS_DENIED"
	// ReasonSlotLost: the log after a position is not there any more.
	ReasonSlotLost = "SLOT_LOST"
	// ReasonBeyondWAL: the position to read from lies beyond the end of the server's WAL.
	ReasonBeyondWAL = "START_BEYOND_WAL"
	// ReasonRowSecurity: row-level security would hide rows from the initial copy.
	ReasonRowSecurity = "SOURCE_ROW_SECURITY"
	// ReasonTable: the table cannot be replicated as it is.
	ReasonTable = changelog.ReasonTable
	// ReasonCopyOutdated: the table was changed before its rows could be copied.
	ReasonCopyOutdated = "COPY_OUTDATED"
	// ReasonNoEventTrigger: the server does not tell schema changes.
	ReasonNoEventTrigger = "NO_EVENT_TRIGGER"
	// ReasonUnknownTable: there is no such table.
	ReasonUnknownTable = "UNKNOWN_TABLE"
	// ReasonTooFewKeys: a table cannot be split so often.
	ReasonTooFewKeys = "TOO_FEW_KEYS"
	// ReasonNoPrimaryKey: a table has no primary key.
	ReasonNoPrimaryKey = changelog.ReasonNoPrimaryKey
)

// refusal is an answer of the server that somebody has to do something about.
type refusal struct {
	code   string // SQLSTATE
	says   string // part of the message that is the same in all languages; empty: any
	reason string
	remedy string
	lasts  bool // waiting does not heal it, whatever is done at the server
}

// refusals are looked through in order.
func refusals() []refusal {
	return []refusal{
		{"42501", "wal2json", ReasonPluginRefused, "an administrator has to add wal2json to the list: ALTER SYSTEM SET output_plugin_libraries = pgoutput, test_decoding, wal2json, without quotes, and SELECT pg_reload_conf()", false},
		{"58P01", "wal2json", ReasonPluginMissing, "install wal2json at the server (in Debian the package postgresql-VERSION-wal2json)", false},
		{"55000", "wal_level", ReasonWALLevel, "set wal_level = logical at the server and restart it", false},
		{"53400", "", ReasonSlotsFull, "raise max_replication_slots and restart the server, or remove slots that nobody needs: weir source slots", false},
		{"53300", "max_wal_senders", ReasonSendersFull, "raise max_wal_senders and restart the server; each agent needs one for each changefeed, and one for each table that is being copied", false},
		{"42501", "", ReasonNoRight, "the user needs the right to replicate (ALTER ROLE USER REPLICATION) and to read the tables (GRANT SELECT ON TABLE TO USER)", false},
		{"28P01", "", ReasonNoRight, "put the password into the password file of the user that runs the agents (~/.pgpass), or into their environment (PGPASSWORD)", false},
		{"28000", "", ReasonNoRight, "look at the server's pg_hba.conf, which has to let the user in", false},
		{"3D000", "", ReasonInvalidSource, "name a database that exists", true},
	}
}

// explain gives an error of the server its reason and what to do; other errors get the place alone.
func (l *location) explain(doing string, err error) error {
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok {
		for _, r := range refusals() {
			if pg.Code == r.code && strings.Contains(pg.Message, r.says) {
				return &dispatcher.StopError{
					Reason: r.reason, Text: fmt.Sprintf("%s, %s: %s; %s", l.place(), doing, pg.Message, r.remedy), MayHeal: !r.lasts,
				}
			}
		}
	}
	return fmt.Errorf("%s, %s: %w", l.place(), doing, err)
}

func hasCode(err error, code string) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == code
}

// slotLost says that the log from a position on is not there any more.
func (l *location) slotLost(slot, how string) error {
	return &dispatcher.StopError{Reason: ReasonSlotLost, Text: fmt.Sprintf(
		"%s: replication slot %s %s, so changes are missing that no replica has; all tables have to be copied again: "+
			"see the runbook, \"A replication slot is lost\"", l.place(), slot, how)}
}
