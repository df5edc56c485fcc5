// Package cast computes the values that a PostgreSQL schema change writes without logging row changes: the default that
// existing rows get in an added column, and the values of a column whose type changes.
//
// It works on PostgreSQL's text format and must not depend on how a sink stores values. It serves the MySQL and SQLite
// sinks.
//
// A returned value is exactly what PostgreSQL would output. If that is uncertain, the package returns an error and the
// caller must reject the change.
package cast
