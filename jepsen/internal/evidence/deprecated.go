package evidence

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Edge is the former name of GateTransition.
//
// Deprecated: Use [GateTransition].
type Edge = GateTransition

// CutOff is the former name of UnfinishedSince.
//
// Deprecated: Use [UnfinishedSince].
func CutOff(path string, since int64) (int, error) { return UnfinishedSince(path, since) }
