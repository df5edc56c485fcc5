package session

// Crew summarizes one changefeed's running set on a node.
//
// Deprecated: Use [RunningSet].
type Crew = RunningSet
