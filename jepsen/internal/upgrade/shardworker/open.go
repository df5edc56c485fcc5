package shardworker

import (
	"database/sql"
	"fmt"

	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards/shardmysql"
	"github.com/weir-project/weir/shards/shardpgx"
)

func openServer(at database.Database) (*sql.DB, error) {
	if at.Kind == database.MySQL || at.Kind == database.MariaDB {
		return shardmysql.Open(fmt.Sprintf("%s:%s@tcp(%s)/%s", at.User, at.Password, at.Address(), at.Name))
	}
	return shardpgx.Open(at.URL())
}
