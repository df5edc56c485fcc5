package shardsql

import (
	"fmt"

	"github.com/weir-project/weir/shards/internal/sqlfence"
)

// DDL returns the statements that create or upgrade this package's tables and functions, for an application's own migrations. They can be
// repeated, also while workers run. database is postgresql, mysql, mariadb or sqlite. See also [shards.Config.ForbidDDL].
func DDL(database string) ([]string, error) {
	switch database {
	case "postgresql":
		return sqlfence.PostgreSQL.DDL(), nil
	case "mysql", "mariadb":
		return sqlfence.MySQL.DDL(), nil
	case "sqlite":
		return sqlfence.SQLite.DDL(), nil
	default:
		return nil, fmt.Errorf("%w: there is no DDL for %q; name postgresql, mysql, mariadb or sqlite", sqlfence.ErrUnavailable, database)
	}
}
