// Package evidence parses the ledgers of a run for the checkers.
//
// An agent that runs with --ledger appends a JSON line for each transition of its gate, each sink call and each step through a
// barrier. A call has two lines: an attempt before it and an outcome after it, so a crash leaves an attempt alone. A sink whose
// URI has ledger=true records each accepted call in the table weir_ledger, in the transaction of the call itself.
package evidence
