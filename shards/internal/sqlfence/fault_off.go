//go:build !weirfault

package sqlfence

// fencesOtherCounts is false only in the builds with which fault tests show that they can fail.
const fencesOtherCounts = true
