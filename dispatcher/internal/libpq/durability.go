package libpq

import "github.com/weir-project/weir/dispatcher/internal/preflight"

// FlushCommits is a statement that makes a session's commits wait at least for the local disk. It changes
// synchronous_commit only if that is off. A connection parameter would also override the stronger settings, which wait for
// standbys.
const FlushCommits = "SELECT pg_catalog.set_config('synchronous_commit', 'local', false) " +
	"WHERE pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'off'"

// WithoutFsync returns the warning for a server that has fsync off, which no session can change.
func WithoutFsync(server string) preflight.Problem {
	return preflight.NotDurable(server, "fsync = off", "run ALTER SYSTEM SET fsync = on, and SELECT pg_reload_conf()")
}
