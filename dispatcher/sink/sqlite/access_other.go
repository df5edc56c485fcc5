//go:build !unix

package sqlite

import "os"

// mayWrite checks only that the path exists. The first claim finds missing permissions.
func mayWrite(path string) error {
	_, err := os.Stat(path)
	return err
}
