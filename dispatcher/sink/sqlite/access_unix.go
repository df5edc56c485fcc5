//go:build unix

package sqlite

import "golang.org/x/sys/unix"

// mayWrite asks the system whether this process may read and write a file or directory, without opening it.
func mayWrite(path string) error { return unix.Access(path, unix.R_OK|unix.W_OK) }
