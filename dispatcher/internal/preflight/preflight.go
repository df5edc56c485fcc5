// Package preflight holds the types that sources and sinks use to report what would keep a changefeed from working.
// Package tasks runs their checks, and decides which problems reject a request.
package preflight

import (
	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// Problem is one finding of a check.
type Problem struct {
	Reason string
	// Warning marks a problem that may be temporary or acceptable. Any other problem is a definite error.
	Warning bool
	// Table is empty unless the problem concerns one table.
	Table string
	// Detail says what is wrong, and Remedy what to do about it.
	Detail, Remedy string
	// Cause optionally continues Detail.
	Cause string
}

// FromStop converts the error with which a dispatcher would stop.
func FromStop(stop *dispatcher.StopError) Problem {
	return Problem{Reason: stop.Reason, Detail: stop.Text, Cause: stop.Cause, Remedy: stop.Parts().Step()}
}

// Of returns a copy of the problem that names a table.
func (p Problem) Of(table dispatcher.TableName) Problem {
	p.Table = table.String()
	return p
}

// Replica says how far a run of a changefeed has written its sink.
type Replica struct {
	Cluster, Changefeed string
	Run                 uint64
	Spans               []Span
}

// Span is the position of one dispatcher. The trigger's has no table.
type Span struct {
	Table    dispatcher.TableName
	Span     fsm.Span
	Position fsm.Position
}

// Progress compares a database with a [Replica].
type Progress struct {
	// Behind lists the spans for which the database has not reached the position.
	Behind []Span
	// Claimed lists the tables that the run has claimed in the database.
	Claimed []dispatcher.TableName
}

// Parts returns the problem as a message.
func (p Problem) Parts() advice.Message {
	return advice.Message{Summary: p.Detail, Cause: p.Cause, NextStep: p.Remedy}
}

// Text returns the problem as one line. Programs can call it, because released functions of the sources and sinks return problems.
func (p Problem) Text() string { return p.Parts().String() }
