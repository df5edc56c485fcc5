// Package taskreason lists the reason codes of failed tasks that the leader, the agents and the CLI all have to recognize. A
// task is one-off work at a source or sink, which an agent does for the leader.
package taskreason

// Reason codes of any task.
const (
	// NoAgent means that no live agent runs tasks.
	NoAgent = "NO_CAPABLE_NODE"
	// SourceError is a failure that the request did not cause, such as a refused connection.
	SourceError = "SOURCE_ERROR"
	// InvalidSource means that the source URI is malformed, or that its file or database does not exist.
	InvalidSource = "INVALID_SOURCE"
	// CustomSource rejects a request that needs an agent to read a source that is not built in.
	CustomSource = "SOURCE_NOT_BUILT_IN"
	// SlotInUse rejects dropping a replication slot that a changefeed or another cluster may need.
	SlotInUse = "SLOT_IN_USE"
	// NeedsPgoutput rejects a feature that a changefeed lacks because it reads wal2json.
	NeedsPgoutput = "NEEDS_PGOUTPUT"
	// UnsupportedSink rejects a feature that needs a built-in sink.
	UnsupportedSink = "UNSUPPORTED_SINK"
)

// Reason codes of verifications.
const (
	// NotComparable rejects a changefeed whose source or sink the agents cannot read back.
	NotComparable = "NOT_COMPARABLE"
	// Incomplete means that no difference was found, but that not everything was compared.
	Incomplete = "VERIFICATION_INCOMPLETE"
	// Mismatch means that a table's definition at the sink differs from the one at the source.
	Mismatch = "SCHEMA_MISMATCH"
	// SinkBehind means that the sink had not reached the position at which the source was read.
	SinkBehind = "SINK_BEHIND"
	// TableSkipped means that the sink records a table as incomplete.
	TableSkipped = "TABLE_SKIPPED"
	// RowsChanging means that some rows changed at the source whenever they were compared.
	RowsChanging = "ROWS_CHANGING"
)
