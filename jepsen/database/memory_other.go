//go:build !linux

package database

// parent returns "", which selects the default temporary directory.
func parent() string { return "" }
