package changelog

import "github.com/weir-project/weir/dispatcher"

// Reason codes for a line that stops a dispatcher, used in [dispatcher.StopError].
const (
	// ReasonMalformed: a line is corrupt, truncated or out of order.
	ReasonMalformed = "MALFORMED_LOG"
	// ReasonNoPrimaryKey: a row has no usable primary key.
	ReasonNoPrimaryKey = "NO_PRIMARY_KEY"
	// ReasonTable: the log does not carry all changes of a table.
	ReasonTable = "TABLE_NOT_REPLICABLE"
	// ReasonBadKey: a primary key value cannot be encoded.
	ReasonBadKey = "BAD_KEY_VALUE"
	// ReasonKeyChange: a key was changed by a line that does not carry the whole row.
	ReasonKeyChange = "KEY_CHANGE_INCOMPLETE"
	// ReasonDDL: a logged schema change cannot be assigned a position.
	ReasonDDL = dispatcher.ReasonDDLUnsupported
)

// Problem is an error without a log location. [Log.Stop] adds the location.
type Problem struct {
	Reason, Text, NextStep string
	// NeedsResync is set if NextStep fixes only future lines. The log that exists stays unusable, so [Log.Stop]
	// also tells the user to copy the table again or to capture a new log.
	NeedsResync bool
}

// Stop returns the problem as an error without a location.
func (p *Problem) Stop() *dispatcher.StopError {
	return &dispatcher.StopError{Reason: p.Reason, Text: p.Text, NextStep: p.NextStep}
}

// Then returns the next step followed by a further one.
func (p *Problem) Then(step string) string {
	if p.NextStep == "" {
		return step
	}
	return p.NextStep + ", and " + step
}
