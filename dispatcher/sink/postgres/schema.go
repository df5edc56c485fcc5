package postgres

import "github.com/weir-project/weir/dispatcher/internal/replica"

// metadataTables returns the statements that create the metadata tables.
func metadataTables() []string {
	return []string{
		"CREATE TABLE IF NOT EXISTS " + replica.TablesTable + ` (
	name          text NOT NULL PRIMARY KEY,
	source_schema text NOT NULL,
	source_table  text NOT NULL,
	key_columns   text NOT NULL
)`,
		"CREATE TABLE IF NOT EXISTS " + replica.DDLTable + ` (
	cluster    text NOT NULL,
	changefeed text NOT NULL,
	run        bigint NOT NULL,
	ts         text NOT NULL,
	stage      integer NOT NULL,
	statement  text NOT NULL,
	epoch      bigint NOT NULL,
	claim      bigint NOT NULL,
	PRIMARY KEY (cluster, changefeed, run, ts, stage)
)`,
		"CREATE TABLE IF NOT EXISTS " + replica.SyncPointTable + ` (
	cluster    text NOT NULL,
	changefeed text NOT NULL,
	run        bigint NOT NULL,
	ts         text NOT NULL,
	epoch      bigint NOT NULL,
	claim      bigint NOT NULL,
	PRIMARY KEY (cluster, changefeed, run, ts)
)`,
	}
}

// createLedger creates the ledger. Ids are assigned before commit, so they order two writes only if one waited for the
// other, as writes to the same key do.
const createLedger = "CREATE TABLE IF NOT EXISTS " + replica.LedgerTable + ` (
	id           bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	op           text NOT NULL,
	table_name   text NOT NULL,
	start_key    bytea NOT NULL,
	end_key      bytea,
	epoch        bigint NOT NULL,
	claim        bigint NOT NULL,
	resume_ts    text NOT NULL,
	resume_stage integer NOT NULL,
	row_count    bigint NOT NULL,
	session      text NOT NULL,
	boot_ns      bigint NOT NULL
)`

const createBarriers = "CREATE TABLE IF NOT EXISTS " + replica.BarrierTable + ` (
	cluster    text NOT NULL,
	changefeed text NOT NULL,
	run        bigint NOT NULL,
	ts         text NOT NULL,
	spec       text NOT NULL,
	PRIMARY KEY (cluster, changefeed, run, ts)
)`

const createGaps = "CREATE TABLE IF NOT EXISTS " + replica.GapTable + ` (
	id         text COLLATE "C" NOT NULL,
	start_key  bytea NOT NULL,
	end_key    bytea,
	cluster    text NOT NULL,
	changefeed text NOT NULL,
	table_name text NOT NULL,
	after_key  text NOT NULL,
	row_count  bigint NOT NULL,
	reason     text NOT NULL,
	detail     text NOT NULL,
	PRIMARY KEY (id, start_key)
)`

func metadataExists() string { return "SELECT " + metadataOID("$1::text") + " IS NOT NULL" }

func barriersUsable() string {
	return "SELECT coalesce(has_table_privilege(t, 'SELECT') AND has_table_privilege(t, 'INSERT'), false) " +
		"FROM " + metadataOID("'"+replica.BarrierTable+"'") + " AS t"
}

func recordsDeletable() string {
	may := func(table string) string { return "has_table_privilege(" + metadataOID("'"+table+"'") + ", 'DELETE')" }
	return "SELECT " + may(replica.DDLTable) + " AND coalesce(" + may(replica.BarrierTable) + ", true)"
}
