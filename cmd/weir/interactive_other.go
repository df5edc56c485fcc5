//go:build !unix

package main

// interactive is false, because nothing here tells a typed command from that of a script, which must never be asked.
func interactive() bool { return false }
