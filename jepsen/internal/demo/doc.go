// Package demo tests the demo that `make run` starts. The test has a package of its own because it mostly waits, and so
// should run beside the others.
package demo
