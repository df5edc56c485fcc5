package mysql

import "github.com/weir-project/weir/dispatcher/internal/replica"

const eventKey = `
	cluster    VARCHAR(200) NOT NULL,
	changefeed VARCHAR(200) NOT NULL,
	run        BIGINT NOT NULL,
	ts         VARCHAR(20) NOT NULL,`

const tableOptions = "\n) ENGINE = InnoDB DEFAULT CHARACTER SET utf8mb4 COLLATE "

// metadataTables returns the statements that create the metadata tables. Text uses a binary collation, except for table
// names, which compare as they do on the server.
func metadataTables(collation, names string, ledger bool) []string {
	const written = `
	epoch      BIGINT NOT NULL,
	claim      BIGINT NOT NULL,`
	options := tableOptions + collation
	statements := []string{
		"CREATE TABLE IF NOT EXISTS " + replica.TablesTable + ` (
	name          VARCHAR(200) COLLATE ` + names + ` NOT NULL PRIMARY KEY,
	source_schema VARCHAR(200) NOT NULL,
	source_table  VARCHAR(200) NOT NULL,
	key_columns   LONGTEXT NOT NULL` + options,
		"CREATE TABLE IF NOT EXISTS " + replica.DDLTable + " (" + eventKey + `
	stage      INT NOT NULL,
	statement  LONGTEXT NOT NULL,` + written + `
	PRIMARY KEY (cluster, changefeed, run, ts, stage)` + options,
		"CREATE TABLE IF NOT EXISTS " + replica.BegunTable + " (" + eventKey + `
	statement  LONGTEXT NOT NULL,
	step       LONGTEXT NOT NULL,` + written + `
	PRIMARY KEY (cluster, changefeed, run, ts)` + options,
		"CREATE TABLE IF NOT EXISTS " + replica.SyncPointTable + " (" + eventKey + written + `
	PRIMARY KEY (cluster, changefeed, run, ts)` + options,
	}
	if ledger {
		statements = append(statements, createLedger+options)
	}
	return statements
}

// createLedger creates the ledger. Ids are assigned before commit, so they order two writes only if one waited for the
// other, as writes to the same key do.
const createLedger = "CREATE TABLE IF NOT EXISTS " + replica.LedgerTable + ` (
	id           BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY,
	op           VARCHAR(20) NOT NULL,
	table_name   VARCHAR(500) NOT NULL,
	start_key    LONGBLOB NOT NULL,
	end_key      LONGBLOB,
	epoch        BIGINT NOT NULL,
	claim        BIGINT NOT NULL,
	resume_ts    VARCHAR(20) NOT NULL,
	resume_stage INT NOT NULL,
	row_count    BIGINT NOT NULL,
	session      VARCHAR(500) NOT NULL,
	boot_ns      BIGINT NOT NULL`

const createBarriers = "CREATE TABLE IF NOT EXISTS " + replica.BarrierTable + " (" + eventKey + `
	spec       LONGTEXT NOT NULL,
	PRIMARY KEY (cluster, changefeed, run, ts)`

const createGaps = "CREATE TABLE IF NOT EXISTS " + replica.GapTable + ` (
	id         VARCHAR(32) NOT NULL,
	start_key  VARBINARY(2000) NOT NULL,
	end_key    VARBINARY(2000),
	cluster    VARCHAR(200) NOT NULL,
	changefeed VARCHAR(200) NOT NULL,
	table_name LONGTEXT NOT NULL,
	after_key  LONGTEXT NOT NULL,
	row_count  BIGINT NOT NULL,
	reason     LONGTEXT NOT NULL,
	detail     LONGTEXT NOT NULL,
	PRIMARY KEY (id, start_key)`

const barriersUsable = "SELECT count(*) > 0 FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = '" +
	replica.BarrierTable + "' AND privileges LIKE '%select%insert%'"
