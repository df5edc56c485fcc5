package caller

// This file keeps the names that release 6a412ac exported and that have been replaced.

// Shipped is the former name of GoClient.
//
// Deprecated: Use [GoClient].
type Shipped = GoClient
