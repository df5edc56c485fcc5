package replica

import "github.com/weir-project/weir/dispatcher/internal/catalog"

// At MySQL and MariaDB, two events can cost a replica rows and yet leave its traits alone (identity.go). Only the state of the whole server
// shows that they may have happened, which is reason enough for a verification.
//
//   - TRUNCATE changes nothing that an account without the privilege PROCESS can see of the table. But the server counts those statements.
//   - After IMPORT TABLESPACE, MariaDB's crash recovery discards the table's later writes and keeps those of the fence table, until a
//     checkpoint has passed the import. The catalog does not tell an import from other changes, nor a crash from other restarts.

// ServerState is zero for a database that has neither problem.
type ServerState struct {
	// Start changes with each restart.
	Start string
	// Truncations changes whenever any table may have been truncated. It is empty if the traits show a truncation.
	Truncations string
	// LSN is the end of MariaDB's redo log, and Checkpoint is where a recovery would begin.
	LSN, Checkpoint uint64
}

// serverRecord is the server's state when a replica's rows were last known to be right.
type serverRecord struct {
	Start       string `json:"start,omitempty"`
	Truncations string `json:"truncations,omitempty"`
	// ChangedAt is an LSN after someone else's last change of the table. It is zero once a checkpoint is known to have passed it.
	ChangedAt uint64 `json:"changed_at,omitempty,string"`
}

// renewed returns the record of a replica that has been verified, or whose rows are about to be replaced.
func (r serverRecord) renewed(now ServerState) serverRecord {
	r.Start, r.Truncations = now.Start, now.Truncations
	if now.Checkpoint >= r.ChangedAt {
		r.ChangedAt = 0
	}
	return r
}

// describe fills in whether the server's state puts a replica in doubt.
func (r serverRecord) describe(now ServerState, replica *catalog.Replica) {
	if r.Truncations != now.Truncations || (r.ChangedAt != 0 && r.Start != now.Start) {
		replica.ServerDoubt = catalog.Hash(now.Start, now.Truncations)
		replica.CountsTruncations = now.Truncations != ""
	}
}
