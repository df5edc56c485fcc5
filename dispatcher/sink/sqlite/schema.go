package sqlite

import "github.com/weir-project/weir/dispatcher/internal/replica"

// LedgerTable is the log of accepted writes, in commit order, that ledger=true enables.
const LedgerTable = replica.LedgerTable

// columnsTable records the source type of each column. A type change needs it to convert values, and SQLite's declared types
// are too coarse.
const columnsTable = replica.ReservedPrefix + "columns"

// metadataTables returns the statements that create the metadata tables.
func metadataTables() []string {
	return []string{
		createLastRows,
		"CREATE TABLE IF NOT EXISTS " + replica.TablesTable + ` (
	name          TEXT NOT NULL COLLATE NOCASE PRIMARY KEY,
	source_schema TEXT NOT NULL,
	source_table  TEXT NOT NULL,
	key_columns   TEXT NOT NULL
)`,
		"CREATE TABLE IF NOT EXISTS " + columnsTable + ` (
	table_name  TEXT NOT NULL COLLATE NOCASE,
	name        TEXT NOT NULL COLLATE NOCASE,
	source_type TEXT NOT NULL,
	PRIMARY KEY (table_name, name)
)`,
		"CREATE TABLE IF NOT EXISTS " + replica.DDLTable + ` (
	cluster    TEXT NOT NULL,
	changefeed TEXT NOT NULL,
	run        INTEGER NOT NULL,
	ts         TEXT NOT NULL,
	stage      INTEGER NOT NULL,
	statement  TEXT NOT NULL,
	epoch      INTEGER NOT NULL,
	claim      INTEGER NOT NULL,
	PRIMARY KEY (cluster, changefeed, run, ts, stage)
)`,
		"CREATE TABLE IF NOT EXISTS " + replica.BarrierTable + ` (
	cluster    TEXT NOT NULL,
	changefeed TEXT NOT NULL,
	run        INTEGER NOT NULL,
	ts         TEXT NOT NULL,
	spec       TEXT NOT NULL,
	PRIMARY KEY (cluster, changefeed, run, ts)
)`,
		"CREATE TABLE IF NOT EXISTS " + replica.SyncPointTable + ` (
	cluster    TEXT NOT NULL,
	changefeed TEXT NOT NULL,
	run        INTEGER NOT NULL,
	ts         TEXT NOT NULL,
	epoch      INTEGER NOT NULL,
	claim      INTEGER NOT NULL,
	PRIMARY KEY (cluster, changefeed, run, ts)
)`,
	}
}

const createGaps = "CREATE TABLE IF NOT EXISTS " + replica.GapTable + ` (
	id         TEXT NOT NULL,
	start_key  BLOB NOT NULL,
	end_key    BLOB,
	cluster    TEXT NOT NULL,
	changefeed TEXT NOT NULL,
	table_name TEXT NOT NULL,
	after_key  TEXT NOT NULL,
	row_count  INTEGER NOT NULL,
	reason     TEXT NOT NULL,
	detail     TEXT NOT NULL,
	PRIMARY KEY (id, start_key)
)`

const createLedger = "CREATE TABLE IF NOT EXISTS " + LedgerTable + ` (
	id           INTEGER PRIMARY KEY AUTOINCREMENT,
	op           TEXT NOT NULL,
	table_name   TEXT NOT NULL,
	start_key    BLOB NOT NULL,
	end_key      BLOB,
	epoch        INTEGER NOT NULL,
	claim        INTEGER NOT NULL,
	resume_ts    TEXT NOT NULL,
	resume_stage INTEGER NOT NULL,
	row_count    INTEGER NOT NULL,
	session      TEXT NOT NULL,
	boot_ns      INTEGER NOT NULL
)`
