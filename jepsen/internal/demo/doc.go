// Package demo tests the demos of `weir dev` and the Python worker.
package demo
