package taskreason

// Reason codes of the warnings of a recopy.
const (
	// TableAdded names a table that the changefeed had missed, and now replicates.
	TableAdded = "TABLE_ADDED"
	// TableNotAdded names tables that are within the changefeed's patterns, but were left out.
	TableNotAdded = "TABLE_NOT_ADDED"
)
