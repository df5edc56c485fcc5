// Package link provides TCP relays in front of a database, which can partition all clients from it ([Link]) or a single one
// ([PerClient]).
//
// This package is part of Weir's test harness and is not meant for users. It is importable for compatibility only.
package link
