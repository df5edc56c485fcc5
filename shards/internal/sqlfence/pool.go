package sqlfence

import (
	"database/sql"
	"time"
)

// PoolSize limits the pools that shardpgx and shardmysql open. All shards of a worker tend to want a connection at the same moment, as
// when their schedules fire, and a server allows only 100 or 151 by default.
const PoolSize = 16

// Limit gives a new pool its limits. It keeps every connection between transactions, and returns those of a burst to the server.
func Limit(db *sql.DB) *sql.DB {
	db.SetMaxOpenConns(PoolSize)
	db.SetMaxIdleConns(PoolSize)
	db.SetConnMaxIdleTime(time.Minute)
	return db
}
