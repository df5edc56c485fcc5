//go:build !weirfault

package sqlfence

// waitsForWriters is false only in the build with which a fault test shows that a cursor would otherwise skip events.
const waitsForWriters = true
