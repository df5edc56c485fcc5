// Package mutants is the state machine's mutation test: it breaks one rule at a time and checks that a test fails.
//
// A mutant replaces one snippet of a source file. All mutants are compiled into one test binary with go test -overlay,
// leaving the work tree unchanged, and each process enables one. A mutant counts as caught only if a check for that specific
// rule fails: a script in fsm/testdata, a regression test, a property or an invariant. A changed state hash, golden file or
// output format does not count, and neither does a panic.
//
// The package also verifies that each snippet occurs exactly once in its file; that every admission table row, invariant
// and hazard of the state machine has a mutant; and that all listed checks exist and pass without a mutant.
//
// It contains only tests and must not be imported:
//
//	make mutants                        all of them
//	make mutants MUTANTS=sample         five, the same ones each time
//	make mutants MUTANTS=held,reports   those whose id or rule contains one of the words
package mutants
