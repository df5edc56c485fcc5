package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/neterror"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/shellword"
)

// Reason codes of this source, used in [dispatcher.StopError].
const (
	// ReasonInvalidSource: the URI cannot be used.
	ReasonInvalidSource = "INVALID_SOURCE"
	// ReasonWALLevel: wal_level is not logical.
	ReasonWALLevel = "WAL_LEVEL"
	// ReasonPluginMissing: wal2json is not installed at the server.
	ReasonPluginMissing = "OUTPUT_PLUGIN_MISSING"
	// ReasonPluginRefused: the server does not allow wal2json as an output plugin.
	ReasonPluginRefused = "OUTPUT_PLUGIN_REFUSED"
	// ReasonSlotsFull: every replication slot of the server is in use.
	ReasonSlotsFull = "REPLICATION_SLOTS_FULL"
	// ReasonSendersFull: every WAL sender is in use.
	ReasonSendersFull = "WAL_SENDERS_FULL"
	// ReasonNoRight: authentication failed, or the user lacks a privilege.
	ReasonNoRight = "SOURCE_ACCESS_DENIED"
	// ReasonSlotLost: the server no longer has the required WAL.
	ReasonSlotLost = "SLOT_LOST"
	// ReasonBeyondWAL: the position to read from lies beyond the end of the server's WAL.
	ReasonBeyondWAL = "START_BEYOND_WAL"
	// ReasonRowSecurity: row-level security would hide rows from the initial copy.
	ReasonRowSecurity = "SOURCE_ROW_SECURITY"
	// ReasonTable: the table cannot be replicated as it is.
	ReasonTable = changelog.ReasonTable
	// ReasonCopyOutdated: the table was altered before its initial copy.
	ReasonCopyOutdated = "COPY_OUTDATED"
	// ReasonNoEventTrigger: the event trigger that logs schema changes is missing or disabled.
	ReasonNoEventTrigger = "NO_EVENT_TRIGGER"
	// ReasonInstallOutdated: the event triggers are those of release 0.1.0 or 0.2.0.
	ReasonInstallOutdated = "SOURCE_INSTALL_OUTDATED"
	// ReasonUnverifiedChange: nothing shows that Weir's event triggers have written the message of a schema change.
	ReasonUnverifiedChange = "SCHEMA_CHANGE_UNVERIFIED"
	// ReasonForeignSchema: a role that is not an administrator owns the schema weir_source, or something in it.
	ReasonForeignSchema = "SOURCE_SCHEMA_UNSAFE"
	// ReasonUnknownTable: there is no such table.
	ReasonUnknownTable = "UNKNOWN_TABLE"
	// ReasonTooFewKeys: the table has too few keys for the requested number of spans.
	ReasonTooFewKeys = "TOO_FEW_KEYS"
	// ReasonNeedsPgoutput: the request needs a changefeed that reads pgoutput.
	ReasonNeedsPgoutput = "NEEDS_PGOUTPUT"
	// ReasonPluginSwitch: the changefeed is migrating from wal2json to pgoutput. The dispatcher has reached the position of the
	// switch, and restarts to read the rest with pgoutput.
	ReasonPluginSwitch = "PLUGIN_SWITCH"
	// ReasonPublicationLost: the changefeed's publication was dropped or restricted.
	ReasonPublicationLost = "PUBLICATION_LOST"
	// ReasonDiverged: the server's history is not the one that the changefeed has been reading.
	ReasonDiverged = "SOURCE_DIVERGED"
	// ReasonStandbyBehind: changes wait for a standby in synchronized_standby_slots.
	ReasonStandbyBehind = "STANDBY_BEHIND"
	// ReasonEncoding: text is not UTF-8, and the server cannot convert it.
	ReasonEncoding = "SOURCE_ENCODING"
	// ReasonRowTooLarge: a row exceeds [Config.MaxRowBytes].
	ReasonRowTooLarge = "ROW_TOO_LARGE"
	// ReasonSlotInUse: the database still has a replication slot.
	ReasonSlotInUse = "SLOT_IN_USE"
	// ReasonNoPrimaryKey: a table has no primary key.
	ReasonNoPrimaryKey = changelog.ReasonNoPrimaryKey
	// reasonSuperuser: other roles could run code as the source's user, who is a superuser.
	reasonSuperuser = "SOURCE_SUPERUSER"
	// reasonMinorRelease: the server's minor release can lose changes in logical decoding.
	reasonMinorRelease = "SOURCE_VERSION_UNSAFE"
	// reasonUnboundedRetention: a warning that the server does not limit the WAL that a slot retains.
	reasonUnboundedRetention = "WAL_RETENTION_UNLIMITED"
)

const codeInvalidPassword = "28P01"

// knownError maps a server error to a reason code and a remedy.
type knownError struct {
	code      string // SQLSTATE
	substring string // locale-independent part of the message; empty matches any
	reason    string
	remedy    string
	permanent bool // the dispatcher is not retried
}

// knownErrors returns the mappings. The first match wins.
func (l *location) knownErrors() []knownError {
	user := quote(l.config.User)
	mayReplicate := "Run at the source: ALTER ROLE " + user + " REPLICATION"
	return []knownError{
		{
			"42501", "wal2json", ReasonPluginRefused,
			"As an administrator of the source, run ALTER SYSTEM SET output_plugin_libraries = pgoutput, test_decoding, " +
				"wal2json, without quotes, and then SELECT pg_reload_conf().", false,
		},
		{"58P01", "wal2json", ReasonPluginMissing, "Install wal2json at the source (in Debian the package postgresql-VERSION-wal2json).", false},
		// A failover manager can copy a slot to a standby that lacks its WAL. Every segment's name has these zeros.
		{"58P01", "000000", ReasonSlotLost, "If this persists, pause the changefeed and " + l.recopyRemedy(), false},
		{"55000", "wal_level", ReasonWALLevel, "Set wal_level = logical at the source, and restart it.", false},
		{
			"53400", "", ReasonSlotsFull,
			"Raise max_replication_slots and restart the source, or find unused slots with: weir source slots " + shellword.Quote(l.uri), false,
		},
		{
			"53300", "max_wal_senders", ReasonSendersFull,
			"Raise max_wal_senders and restart the source. Each agent needs one for each changefeed, and more for tables that lag.", false,
		},
		{"42501", "only replication users", ReasonNoRight, mayReplicate, false}, // from Weir's event trigger
		{"42501", "", ReasonNoRight, l.privilegesRemedy(), false},
		{codeInvalidPassword, "", ReasonNoRight, "", false}, // the remedy depends on where the password came from
		{
			"54000", "", ReasonRowTooLarge,
			"Remove the changefeed and create it again without that table, because the server cannot print a row of 1 GB or more.", true,
		},
		{"28000", "", ReasonNoRight, "Check that role " + user + " exists, may log in, and is allowed in the source's pg_hba.conf.", false},
		{"3D000", "", ReasonInvalidSource, "Specify an existing database in the source's URI.", true},
	}
}

func (l *location) privilegesRemedy() string {
	user := quote(l.config.User)
	remedy := "Let role " + user + " replicate (ALTER ROLE " + user + " REPLICATION) and read the tables."
	if l.changefeed != "" {
		remedy += " To list the privileges that it lacks, run: weir changefeed check " + shellword.Quote(l.changefeed)
	}
	return remedy
}

// translateError adds the database and action to an error, and to a known one also its reason code and remedy.
func (l *location) translateError(action string, err error) error {
	if _, translated := errors.AsType[*transientError](err); translated {
		return err
	}
	source := "the source " + l.describe()
	pg, fromServer := errors.AsType[*pgconn.PgError](err)
	switch {
	case fromServer && strings.HasPrefix(pg.Code, "57P"): // the server is stopping or starting, or has terminated the session
		return &transientError{advice.With(source+" closed the connection: "+pg.Message, neterror.NextStep), err}
	case fromServer:
		if stop := l.explainRefusal(source+" refused to "+action+": "+pg.Message, pg); stop != nil {
			return stop
		}
	case isUnreachable(err):
		return &transientError{advice.With(source+" is unreachable ("+neterror.Cause(err)+")", neterror.Advice(err)), err}
	}
	return &transientError{advice.Sayf("%s could not %s: %v", source, action, err), err}
}

// explainRefusal returns nil unless the error is one of knownErrors.
func (l *location) explainRefusal(cause string, pg *pgconn.PgError) *dispatcher.StopError {
	for _, r := range l.knownErrors() {
		if pg.Code != r.code || !strings.Contains(pg.Message, r.substring) {
			continue
		}
		if pg.Code == codeInvalidPassword {
			origin, nextStep := libpq.ExplainPassword(l.uri, l.config)
			cause += "; " + origin
			r.remedy = nextStep
		}
		return &dispatcher.StopError{Reason: r.reason, Text: cause, NextStep: r.remedy, MayHeal: !r.permanent}
	}
	return nil
}

// isUnreachable reports whether a connection has failed. A query that runs out of time does not count, although it also fails
// in a network call.
func isUnreachable(err error) bool {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	network, ok := errors.AsType[*net.OpError](err)
	return !errors.Is(err, context.Canceled) && (connecting || (ok && !network.Timeout()) || errors.Is(err, io.ErrUnexpectedEOF))
}

// transientError is an error whose text already names the source.
type transientError struct {
	parts advice.Message
	err   error
}

func (e *transientError) Error() string { return e.parts.Line() }

func (e *transientError) Parts() advice.Message { return e.parts }

func (e *transientError) Unwrap() error { return e.err }

// Explain implements [dispatcher.ExplainedError].
func (e *transientError) Explain() (reason, text string) { return dispatcher.ReasonSource, e.Error() }

func hasCode(err error, code string) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == code
}

// slotLost returns a [ReasonSlotLost] error.
func (l *location) slotLost(slot, how string) error {
	return &dispatcher.StopError{
		Reason:   ReasonSlotLost,
		Text:     fmt.Sprintf("in the %s, replication slot %s %s, so unreplicated changes are lost", l.describe(), slot, how),
		NextStep: l.recopyRemedy(),
	}
}

// recopyRemedy is the remedy for every error after which the stream cannot bring the sink up to date.
func (l *location) recopyRemedy() string {
	return "copy all tables again with: weir changefeed resume " + shellword.Quote(cmp.Or(l.changefeed, "NAME")) + " --recopy"
}
