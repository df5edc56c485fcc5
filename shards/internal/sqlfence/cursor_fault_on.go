//go:build weirfault

package sqlfence

const waitsForWriters = false
