//go:build weirfault

package sqlfence

const fencesOtherCounts = false
