// Package changelog turns wal2json output (format version 2) into the transactions of one key span, or into the schema
// changes of all tables.
//
// It decodes lines, validates their order and assembles them; start with [Assembler]. It must not depend on where lines
// come from (a file or a server) or where changes go. The pgoutput reader also uses its helpers for keys, positions and
// problems.
//
// Each line is a JSON object with an action: B and C begin and commit a transaction, I, U and D change a row, T truncates a
// table, and M is a logical decoding message. Weir's event trigger announces schema changes in M lines.
//
// Package dispatcher/source/wal2json documents how positions are assigned and the limits of the format. All sources built on
// this package share those rules, so a transaction has the same position in each.
package changelog
