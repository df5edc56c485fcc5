// Package changelog turns wal2json output (format version 2) into the transactions of one key span, or into the schema
// changes of all tables.
//
// It decodes lines, validates their order and assembles them; see [Assembler]. It must not depend on where lines come from
// (a file or a server) or where changes go.
//
// Package dispatcher/source/wal2json documents how positions are assigned and the limits of the format. All sources built on
// this package share those rules, so a transaction has the same position in each.
package changelog
