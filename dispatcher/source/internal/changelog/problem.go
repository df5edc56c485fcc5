package changelog

import "github.com/weir-project/weir/dispatcher"

// The reasons for which a dispatcher stops at a line, as they stand in [dispatcher.StopError].
const (
	// ReasonMalformed: a line is damaged, truncated or out of place.
	ReasonMalformed = "MALFORMED_LOG"
	// ReasonNoPrimaryKey: a row has no usable primary key.
	ReasonNoPrimaryKey = "NO_PRIMARY_KEY"
	// ReasonTable: the log does not carry all changes of a table.
	ReasonTable = "TABLE_NOT_REPLICABLE"
	// ReasonBadKey: a primary key holds a value that has no key bytes.
	ReasonBadKey = "BAD_KEY_VALUE"
	// ReasonKeyChange: a key was changed by a line that does not carry the whole row.
	ReasonKeyChange = "KEY_CHANGE_INCOMPLETE"
	// ReasonDDL: schema changes stand in the log in a way that gives them no position.
	ReasonDDL = dispatcher.ReasonDDLUnsupported
)

// Problem is a refusal before it knows its place in the log.
type Problem struct {
	Reason, Text string
	// Anew: the text tells what to mend upstream, and the lines that were written before that stay as they are.
	Anew bool
}
