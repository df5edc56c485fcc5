// Package verify compares a table of a PostgreSQL source with its replica while both are being written.
//
// [Compare] does one slice of that work. It reads a page of the source in key order and the same key range of the sink, and
// compares their checksums (scan.go). The keys of a range that differs are only candidates, because the sink lags. They are read
// again until each is equal or proven different (settle.go).
//
// The package exists to catch bugs in the copy and the sinks, so it shares no code with them. It has its own catalog query
// (catalog.go), its own paging (statements.go) and its own idea of how each sink stores each type (forms.go). The databases'
// packages supply only connections, and the sink's record of its position.
package verify
