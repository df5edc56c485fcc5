package taskreason

// Reason codes of the warnings of a recopy.
const (
	// TableAdded names a table that the changefeed had missed, and now replicates.
	TableAdded = "TABLE_ADDED"
	// TableNotAdded names tables that are within the changefeed's patterns, but were left out.
	TableNotAdded = "TABLE_NOT_ADDED"
)

// BeyondWAL rejects a resume without a recopy, after the source's WAL has been seen to end before the changefeed's position.
const BeyondWAL = "START_BEYOND_WAL"
