// Package tiers checks that every test of the repository is in a file of the right tier. A test in a file without a build tag runs
// in `make test`, whose result must not depend on the machine's load. Such a test may therefore start no process, open no socket,
// and wait only in fake time. The package contains only tests.
package tiers
