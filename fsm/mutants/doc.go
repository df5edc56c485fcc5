// Package mutants holds Weir's mutation tests: they break one rule at a time and check that a test fails. There are three lists:
// mutants of the state machine, mutants of leases, orders and tokens, and seeded bugs that only a cluster under faults exposes.
//
// A mutant replaces one snippet of a source file. All mutants of a list are compiled into one test binary with go test -overlay,
// leaving the work tree unchanged, and each process enables one. A mutant counts as caught only if a check for that specific rule
// fails. For the state machine, that is a script in fsm/testdata, a regression test, a property or an invariant. A changed state
// hash, golden file or output format does not count, and neither does a panic.
//
// The package also verifies that each snippet occurs exactly once in its file; that every admission table row, invariant
// and hazard of the state machine has a mutant; and that all listed checks exist and pass without a mutant.
//
// With -results=FILE, a run records each result as it goes, and skips the mutants that the file lists as caught. A result
// stops counting when the mutant's definition or its source file changes. Delete the file to test against other changes.
//
// The package contains only tests and must not be imported:
//
//	make mutants                              the mutants of the state machine
//	make mutants ARGS=-mutants=sample         five, the same ones each time
//	make mutants ARGS=-mutants=held,reports   those whose id or rule contains one of the words
//	make mutants ONLY=leases                  the mutants of leases, orders and tokens
//	make mutants ONLY=seeded                  the seeded bugs
package mutants
