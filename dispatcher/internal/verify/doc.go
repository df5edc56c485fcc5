// Package verify compares a table of a PostgreSQL source with its replica while both are being written.
//
// The sink always lags, so the two tables are never equal at one instant, and pausing the application or the changefeed is
// not an option. A comparison therefore has two phases, which [Compare] runs for one slice of a table:
//
//  1. Scan (scan.go). Read a page of the source in key order and the same key range of the sink, and compare their
//     checksums. The keys that differ become candidates.
//  2. Recheck (recheck.go). Read the candidates again at both ends, until each is either equal or differs in a way that lag
//     cannot explain.
//
// A row is reported as different only if it did not change at the source while the sink caught up. A row that can be proven
// neither equal nor different is reported as [Undecided], and never counted as equal.
//
// The package exists to catch bugs in the copy and the sinks, so it shares no code with them. It has its own catalog query
// (catalog.go), its own paging (statements.go) and its own description of how each sink stores each type (forms.go). The
// databases' packages supply only connections, and the sink's record of its position.
package verify
