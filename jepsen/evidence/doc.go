// Package evidence parses the records of a run for the checkers: gate transitions and sink calls from agent ledgers, and the
// ledger and final rows of each sink.
package evidence
