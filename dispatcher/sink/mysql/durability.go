package mysql

import (
	"context"
	"database/sql"

	"github.com/weir-project/weir/dispatcher/internal/preflight"
)

// checkDurability warns of global settings with which the server can lose an acknowledged commit in a crash. That includes
// an unsynced binary log, because crash recovery rolls back a transaction that the binary log lacks.
func (l *location) checkDurability(ctx context.Context, conn *sql.Conn) (problems []preflight.Problem, err error) {
	var flush, syncBinlog string
	var logsBinary bool
	err = conn.QueryRowContext(ctx, "SELECT @@global.innodb_flush_log_at_trx_commit, @@global.sync_binlog, @@global.log_bin").
		Scan(&flush, &syncBinlog, &logsBinary)
	if err != nil {
		return nil, err
	}
	warn := func(name, value string) {
		problems = append(problems, preflight.NotDurable("the server of the sink, "+l.describe()+",", name+" = "+value,
			"run SET GLOBAL "+name+" = 1, and put that in the server's configuration"))
	}
	if flush == "0" || flush == "2" {
		warn("innodb_flush_log_at_trx_commit", flush)
	}
	if logsBinary && syncBinlog != "1" {
		warn("sync_binlog", syncBinlog)
	}
	return problems, nil
}
