package sqltoken

// Dialect holds the database-specific SQL of the guard. Obtain one from [SQLite], [PostgreSQL] or [MySQL].
type Dialect struct {
	// Name is the database's name, for messages.
	Name string
	// Begin starts a transaction whose locks last until its end.
	Begin string
	// Placeholder is the n-th parameter of a statement, from 1.
	Placeholder func(n int) string
	// ForUpdate is the clause with which a claim exclusively locks the lock row and the overlapping fence rows. It is empty
	// if Begin locks the whole database.
	ForUpdate string
	// ForShare follows the SELECT of a writer's own fence row. It must conflict with ForUpdate and with an update of the
	// row. Empty where Begin locks the whole database.
	ForShare string
	// InsertIgnore inserts a lock row if it does not exist. Its only parameter is the table name.
	InsertIgnore string
	// Schema creates the guard's tables if they do not exist.
	Schema []string

	// schemaOutsideTx is set if the tables and the lock row must be created before the claim's transaction.
	schemaOutsideTx bool
	// maxKey is the maximum key length in bytes, or 0 for no limit.
	maxKey int
	// mark, if set, is a statement that stores the writer's session id in its fence row. It runs before the writer reads the row,
	// and lets a blocked claim find the session to terminate.
	mark string
	// advance, if set, is a statement that checks the fence row and stores a new resume position in one step; see
	// Guard.Pipelined.
	advance string
	// limits are the session timeouts; see Connector.
	limits limits
	// blocking lets a claim terminate the session of a stalled owner. It is nil if the database cannot do that.
	blocking *blocking
}

// The guard's tables.
const (
	// FenceTable holds the fence rows.
	FenceTable = "weir_fence"
	// LockTable holds one row per downstream table. Locking that row serializes the table's claims.
	LockTable = "weir_fence_lock"
)

// SQLite returns the SQLite dialect. BEGIN IMMEDIATE excludes all other writers, across processes, so row locks are not
// needed. Connections must set a busy timeout to wait for each other. The transaction of a stalled process can only be
// aborted by killing the process.
func SQLite() Dialect {
	return Dialect{
		Name:         "sqlite",
		Begin:        "BEGIN IMMEDIATE",
		Placeholder:  func(int) string { return "?" },
		InsertIgnore: "INSERT INTO " + LockTable + " (table_name) VALUES (?) ON CONFLICT DO NOTHING",
		Schema: []string{
			"CREATE TABLE IF NOT EXISTS " + LockTable + " (table_name TEXT NOT NULL PRIMARY KEY)",
			// end_key is NULL where the range has no upper bound; resume_ts is text, since SQL integers are signed.
			"CREATE TABLE IF NOT EXISTS " + FenceTable + ` (
	table_name   TEXT NOT NULL,
	start_key    BLOB NOT NULL,
	end_key      BLOB,
	epoch        INTEGER NOT NULL,
	claim        INTEGER NOT NULL,
	cluster      TEXT NOT NULL,
	changefeed   TEXT NOT NULL,
	run          INTEGER NOT NULL,
	resume_ts    TEXT NOT NULL,
	resume_stage INTEGER NOT NULL,
	session      TEXT NOT NULL,
	released     INTEGER NOT NULL,
	PRIMARY KEY (table_name, start_key)
)`,
		},
	}
}
