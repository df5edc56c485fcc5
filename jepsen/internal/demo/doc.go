// Package demo tests the demos of `weir dev` and the Python worker. The tests have a package of their own because they mostly wait,
// and so should run beside the others.
package demo
