package caller

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Shipped is the former name of GoClient.
//
// Deprecated: Use [GoClient].
type Shipped = GoClient
