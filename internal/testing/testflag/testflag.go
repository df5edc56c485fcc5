// Package testflag defines the flags that tests share, so that each has the same name and meaning in every package:
//
//	go test ./leader -run TestSimulation -seed 20001 -runs 500
//
// Importing the package registers the flags, so only tests may import it.
package testflag

import (
	"flag"
	"math/rand/v2"
	"sync"
)

//nolint:gochecknoglobals // `go test` parses the global flag set before any test runs
var (
	seed       = flag.Uint64("seed", 1, "first seed of the randomized tests; 0: a random one")
	runs       = flag.Int("runs", 0, "number of seeds or cases that each randomized test runs; 0: the test's default")
	update     = flag.Bool("update", false, "rewrite golden files with the actual output; the fixtures of releases never change")
	randomSeed = sync.OnceValue(func() uint64 { return 1 + rand.Uint64N(1<<40) }) //nolint:gosec // a seed is no secret
)

// Seed returns the first seed of a randomized test. It is fixed by default, so that a test's result depends only on the code.
// With -seed=0 it is random, and the same for the whole process. A test prints it on failure.
func Seed() uint64 {
	if *seed == 0 {
		return randomSeed()
	}
	return *seed
}

// Runs returns how many seeds or cases a randomized test runs: the value of -runs, or else byDefault.
func Runs(byDefault int) int {
	if *runs > 0 {
		return *runs
	}
	return byDefault
}

// Update reports whether a test should rewrite its golden files.
func Update() bool { return *update }
