package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Each pgoutput changefeed has a publication with the same name as its anchor. A table is added to it before the table is
// copied or streamed. The publication lists its tables one by one: FOR ALL TABLES would also publish tables without a key,
// and PostgreSQL would then reject the application's updates of those.
//
// Agents change the publication through the functions of sql/agent.sql, which run with the administrator's privileges. If
// those are not installed, the source's user must own the tables.

// publicationNote is the changefeed's metadata at the source, stored as JSON in the publication's comment. System and
// Timeline identify the server on which the publication was created. Timeline stays when the changefeed follows a
// failover, so that agents of release 0.2.0, which cannot follow one, stop.
type publicationNote struct {
	// Format is 0 for a changefeed that reads only wal2json, whose publication exists for the sake of Incarnations.
	Format   int    `json:"weir"`
	System   string `json:"system"`
	Timeline string `json:"timeline"`
	// From is the position from which a changefeed with a wal2json anchor reads pgoutput; 0 until it is migrated.
	From uint64 `json:"from,omitempty"`
	// If weir source install has not been run, there is no table in which to record copy requests. Requests then lists the
	// positions of their messages. The list is complete for the transactions whose ids are above CheckAfter, unless that is
	// 0.
	Requests   []uint64 `json:"requests,omitempty"`
	CheckAfter uint64   `json:"check_after,omitempty"`
	// WithheldAll and Withheld record tables that need a new copy because the publication has omitted their changes; see
	// withheld.go. WithheldAll covers all tables, and is set if the option publish has left out a kind of change.
	WithheldAll bool           `json:"withheld_all,omitempty"`
	Withheld    []fsm.TableRef `json:"withheld,omitempty"`
	// Incarnations shows whether the server has gone back in time; see restore.go.
	Incarnations incarnations `json:"incarnations,omitempty"`
	// A custom sink may have rows that are newer than the sync points of Schedule before ReadUpTo; see readupto.go.
	ReadUpTo uint64 `json:"read_up_to,omitempty"`
	Schedule string `json:"schedule,omitempty"`
}

// exists is false for the zero note.
func (n publicationNote) exists() bool { return n.System != "" }

// String returns the text of the comment.
func (n publicationNote) String() string {
	text, _ := json.Marshal(n) // it cannot fail
	return string(text)
}

// noteFormat is the Format of a changefeed that reads pgoutput.
const noteFormat = 1

// never is a position that no changefeed reaches.
const never = math.MaxUint64

// historyColumns select the server's system identifier and its current timeline, which is the first part of a WAL file's
// name.
const historyColumns = `(SELECT system_identifier FROM pg_control_system()),
	('x' || left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))::bit(32)::bigint`

// readNote returns the publication's note. It returns the zero note if the publication is missing, or does not publish all
// four kinds of change.
func readNote(ctx context.Context, conn *pgconn.PgConn, name string) (note publicationNote, err error) {
	rows, err := querySimple(ctx, conn, "SELECT obj_description(oid, 'pg_publication') FROM pg_publication "+
		"WHERE pubinsert AND pubupdate AND pubdelete AND pubtruncate AND pubname = "+literal(name))
	if len(rows) > 0 && json.Unmarshal(rows[0][0], &note) != nil {
		return publicationNote{}, err
	}
	return note, err
}

// readAnyNote is readNote for a publication that may not publish every kind of change.
func readAnyNote(ctx context.Context, conn *pgconn.PgConn, name string) (note publicationNote, err error) {
	rows, err := queryPrepared(ctx, conn, "SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname::text = $1", name)
	if len(rows) > 0 && json.Unmarshal(rows[0][0], &note) != nil {
		return publicationNote{}, err
	}
	return note, err
}

// updateNote changes the note of an existing publication, in the caller's transaction. An advisory lock serializes this
// read-modify-write among agents. The lock that COMMENT takes would come too late, after the old note has been read.
func updateNote(ctx context.Context, conn *pgconn.PgConn, name string, change func(*publicationNote)) error {
	if _, err := queryParams(ctx, conn, "SELECT pg_advisory_xact_lock(hashtextextended('note of ' || $1, 0))", name); err != nil {
		return err
	}
	note, err := readAnyNote(ctx, conn, name)
	if err != nil || !note.exists() {
		return err // readers and inspections report a lost publication
	}
	change(&note)
	return alterPublication(ctx, conn, "COMMENT ON PUBLICATION "+quote(name)+" IS "+literal(note.String()),
		"create_publication", name, note.String())
}

// commitNote is updateNote in a transaction of its own.
func commitNote(ctx context.Context, conn *pgconn.PgConn, name string, change func(*publicationNote)) error {
	return retryLocks(ctx, conn, func() error {
		// Other dispatchers wait for this transaction, so neither a standby nor a paused agent may hold it up.
		const begin = "BEGIN; SET LOCAL synchronous_commit = local; SET LOCAL idle_in_transaction_session_timeout = '5s'"
		if _, err := querySimple(ctx, conn, begin); err != nil {
			return err
		}
		err := updateNote(ctx, conn, name, change)
		if _, endErr := querySimple(ctx, conn, "COMMIT"); err == nil { // after an error, this rolls back
			err = endErr
		}
		return err
	})
}

// pgoutputFrom returns the ts from which an anchor's changefeed reads pgoutput: 0 if it always has, the position of its
// migration if it began with wal2json, and never if it has not migrated.
func pgoutputFrom(ctx context.Context, conn *pgconn.PgConn, slot *Slot) (uint64, error) {
	if slot.plugin == pgoutput {
		return 0, nil
	}
	note, err := readNote(ctx, conn, slot.Name)
	if note.From == 0 {
		return never, err
	}
	return note.From, err
}

// checkPublication returns the publication's note. It fails if the publication is missing or altered, or if the server is
// another system. For a reader whose sink stores no marks, it also fails after a failover.
func (l *location) checkPublication(ctx context.Context, conn *pgconn.PgConn, name string) (publicationNote, error) {
	note, err := readNote(ctx, conn, name)
	if err != nil {
		return note, err
	}
	if note.Format == 0 {
		return note, l.publicationLost("publication " + name + " is missing or was altered")
	}
	server, err := identify(ctx, conn)
	if err == nil {
		err = l.checkSystem(server, &note)
	}
	if err == nil && l.unmarked {
		err = l.checkUnmarked(server, &note)
	}
	return note, err
}

func (l *location) publicationLost(how string) error {
	return &dispatcher.StopError{
		Reason:   ReasonPublicationLost,
		Text:     fmt.Sprintf("%s: %s, so changes are missing from the stream", l.describe(), how),
		NextStep: l.recopyRemedy(),
	}
}

func (l *location) needsMigration(subject string) error {
	return &dispatcher.StopError{
		Reason:   ReasonNeedsPgoutput,
		Text:     fmt.Sprintf("%s: %s pgoutput, and the changefeed reads wal2json", l.describe(), subject),
		NextStep: "run weir source install, pause the changefeed, and run weir changefeed migrate",
	}
}

// alterPublication calls a function of sql/agent.sql, or runs the equivalent statements if it is not installed. It can fail
// with a lock conflict; see retryLocks.
func alterPublication(ctx context.Context, conn *pgconn.PgConn, statements, function string, args ...string) error {
	installed, err := readInstallation(ctx, conn)
	if err != nil {
		return err
	}
	if installed.hasFunctions {
		for i := range args {
			args[i] = literal(args[i])
		}
		statements = "SELECT weir_source." + function + "(" + strings.Join(args, ", ") + ")"
	}
	_, err = querySimple(ctx, conn, shortLockWait+statements)
	return err
}

func serverVersion(conn *pgconn.PgConn) int {
	text := conn.ParameterStatus("server_version")
	major, _ := strconv.Atoi(text[:len(text)-len(strings.TrimLeft(text, "0123456789"))]) // 0 if it has no number
	return major
}

// writePublication creates the publication if necessary, and writes its note for the server's current history.
func writePublication(ctx context.Context, conn *pgconn.PgConn, name string, format int, from uint64) error {
	first, err := readIncarnation(ctx, conn)
	if err != nil {
		return err
	}
	for {
		old, err := readAnyNote(ctx, conn, name)
		if err != nil {
			return err
		}
		if len(old.Incarnations) == 0 {
			old.Incarnations = incarnations{first}
		}
		now, err := singleRow(queryParams(ctx, conn,
			"SELECT "+historyColumns+", EXISTS (SELECT FROM pg_publication WHERE pubname = $1), pg_current_xact_id()", name))
		if err != nil {
			return err
		}
		xid, err := strconv.ParseUint(now.at(3), 10, 64)
		if err != nil {
			return err
		}
		if format == 0 {
			xid = 0
		}
		note := publicationNote{Format: format, System: now.at(0), Timeline: now.at(1), From: from, CheckAfter: xid, Incarnations: old.Incarnations}.String()
		create := ""
		if now.at(2) != "t" {
			create = "CREATE PUBLICATION " + quote(name)
			if serverVersion(conn) >= 18 {
				create += " WITH (publish_generated_columns = stored)"
			}
		}
		err = retryLocks(ctx, conn, func() error {
			return alterPublication(ctx, conn, create+"; COMMENT ON PUBLICATION "+quote(name)+" IS "+literal(note), "create_publication", name, note)
		})
		if now.at(2) == "t" || !alreadyExists(err) {
			return err
		}
	}
}

// alreadyExists reports whether a concurrent session created the object first.
func alreadyExists(err error) bool { return hasCode(err, codeExists) || hasCode(err, "23505") } // unique_violation

func dropPublication(ctx context.Context, conn *pgconn.PgConn, name string) error {
	rows, err := queryParams(ctx, conn, "SELECT FROM pg_publication WHERE pubname = $1", name) // this needs no privilege
	if err != nil || len(rows) == 0 {
		return err
	}
	return retryLocks(ctx, conn, func() error {
		return alterPublication(ctx, conn, "DROP PUBLICATION IF EXISTS "+quote(name), "drop_publication", name)
	})
}

// setUpPublication creates a publication with those of the tables that can be replicated.
func (l *location) setUpPublication(ctx context.Context, conn *pgconn.PgConn, name string, tables []dispatcher.TableName) error {
	if serverVersion(conn) < 14 {
		return &dispatcher.StopError{Reason: ReasonNeedsPgoutput, Text: l.describe() + ": pgoutput needs PostgreSQL 14 or later"}
	}
	if err := l.checkTrigger(ctx, conn, pgoutput); err != nil {
		return err
	}
	if err := writePublication(ctx, conn, name, noteFormat, 0); err != nil {
		return err
	}
	if err := recoverChanges(ctx, conn); err != nil {
		return err
	}
	_, err := l.publishAll(ctx, conn, name, tables)
	return err
}

// publishAll publishes tables, and returns those that were not published before. It skips a table that is missing or cannot
// be replicated at all, because the table's dispatcher reports that.
func (l *location) publishAll(
	ctx context.Context, conn *pgconn.PgConn, name string, tables []dispatcher.TableName,
) (added []dispatcher.TableName, err error) {
	for group := range slices.Chunk(tables, publishAtOnce) {
		together, err := l.publishTogether(ctx, conn, name, group)
		if err == nil {
			added = append(added, together...)
			continue
		}
		if conn.IsClosed() {
			return nil, err
		}
		// Table by table, a conflict is retried without holding other locks, and any other error names its table.
		for _, want := range group {
			var isNew bool
			err := retryLocks(ctx, conn, func() (err error) {
				isNew, err = l.publish(ctx, conn, name, want.Ref())
				return err
			})
			if err != nil {
				return nil, err
			}
			if isNew {
				added = append(added, want)
			}
		}
	}
	return added, nil
}

// publishAtOnce is the number of tables that one transaction publishes. It is below the default max_locks_per_transaction.
const publishAtOnce = 32

// publishTogether publishes tables in one statement, and returns those that were not published before. The statement holds the
// locks of earlier tables while it waits for a later one, so its whole duration gets the limit of a single wait; see locks.go.
func (l *location) publishTogether(
	ctx context.Context, conn *pgconn.PgConn, name string, tables []dispatcher.TableName,
) (added []dispatcher.TableName, err error) {
	var targets, calls []string
	for _, want := range tables {
		needed, err := l.needsPublishing(ctx, conn, name, want.Ref())
		if err != nil {
			return nil, err
		}
		if needed && !slices.Contains(added, want) {
			added = append(added, want)
			targets = append(targets, "ONLY "+quoteTable(want.Ref()))
			calls = append(calls, "weir_source.publish("+literal(name)+", "+literal(quoteTable(want.Ref()))+")")
		}
	}
	installed, err := readInstallation(ctx, conn)
	if err != nil || len(added) == 0 {
		return nil, err
	}
	statement := "ALTER PUBLICATION " + quote(name) + " ADD TABLE " + strings.Join(targets, ", ")
	if installed.hasFunctions {
		statement = "SELECT " + strings.Join(calls, ", ")
	}
	_, err = querySimple(ctx, conn, "SET LOCAL statement_timeout = '200ms'; "+statement)
	return added, err
}

// needsPublishing returns false if the table is already published, is missing, or cannot be replicated at all.
func (l *location) needsPublishing(ctx context.Context, conn *pgconn.PgConn, name string, table fsm.TableRef) (bool, error) {
	t, err := readLiveTable(ctx, conn, table, name, false)
	if err != nil || t == nil || t.published || cmp.Or(t.check(), t.checkKey()) != nil {
		return false, err
	}
	if p := t.checkPublished(); p != nil {
		return false, l.stopAt(p)
	}
	return true, nil
}

// publish adds a table to a publication. It returns false if the table is already published, is missing, or cannot be
// replicated at all.
//
// The stream has all changes of a transaction only if its first write to the table comes after this call. Callers must
// therefore wait for the table's open writers.
func (l *location) publish(ctx context.Context, conn *pgconn.PgConn, name string, table fsm.TableRef) (bool, error) {
	needed, err := l.needsPublishing(ctx, conn, name, table)
	if !needed {
		return false, err
	}
	err = alterPublication(ctx, conn, "ALTER PUBLICATION "+quote(name)+" ADD TABLE ONLY "+quoteTable(table), "publish", name, quoteTable(table))
	if alreadyExists(err) {
		return true, nil
	}
	return err == nil, err
}

// awaitOpenTransactions returns once every transaction that has written anything so far has ended.
func awaitOpenTransactions(ctx context.Context, conn *pgconn.PgConn) error {
	now, err := singleRow(queryParams(ctx, conn, "SELECT pg_current_xact_id()"))
	if err != nil {
		return err
	}
	return pollWhile(ctx, conn, "pg_snapshot_xmin(pg_current_snapshot()) <= $1::xid8", now.at(0))
}
