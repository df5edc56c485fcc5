// Package planning is the sequence of tasks that completes a request which depends on a source or sink.
//
// The state machine accepts only complete commands: exact table names, split keys and a start position. A request may leave
// those to be found, and it may need a replication slot or a publication. The sequence is in sequence.go:
//
//  1. [Resolve] runs one task that checks both ends and plans the tables, and writes the result into the request. It changes nothing,
//     so a dry run stops here.
//  2. [Plan.Prepare] creates the slot of a new changefeed, or publishes added tables, and writes the resulting start position into the
//     request.
//
// The package does no I/O itself. A [Runner] runs the tasks: the leader's gives them to agents, and the client's runs them
// in its own process, for a cluster that has no agent to do so.
package planning
