package group

import (
	"io"
	"strings"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/shards/shardsql"
)

// SQLGroup has the subcommands of weir sql.
type SQLGroup struct {
	DDL sqlDDLCmd `cmd:"" name:"ddl" help:"Print the SQL that creates or upgrades the tables and functions of the SQL fence and of cursors."`
}

type sqlDDLCmd struct {
	Database string `arg:"" enum:"postgresql,mysql,mariadb,sqlite" help:"The database: postgresql, mysql, mariadb or sqlite."`
}

// ddlHeader has no semicolon, at which some migration tools split even a comment.
const ddlHeader = `-- Weir's tables for fenced transactions and cursors. This can be repeated, also while workers run.
-- Workers need SELECT, INSERT and UPDATE on weir_shard_fence and weir_shard_cursor.

`

// Run needs neither a cluster nor a database.
func (c *sqlDDLCmd) Run(x *call.Call) error {
	statements, err := shardsql.DDL(c.Database)
	if err != nil {
		return err
	}
	_, err = io.WriteString(x.Env.Stdout, ddlHeader+strings.Join(statements, ";\n\n")+";\n")
	return err
}
