//go:build release0.5.0

package shardworker

import (
	"database/sql"

	"github.com/weir-project/weir/jepsen/database"
)

// openServer returns ordinary connections, because that release has no others.
func openServer(at database.Database) (*sql.DB, error) { return at.Open() }
