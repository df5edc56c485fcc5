package wal2json

import (
	"fmt"
	"os"
)

// CheckAccess returns an error unless this process can read the file. It opens only a regular file, because opening a pipe can block.
func CheckAccess(uri string) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	info, err := os.Stat(loc.path)
	if err == nil && info.Mode().IsRegular() {
		var file *os.File
		file, err = os.Open(loc.path)
		if err == nil {
			err = file.Close()
		}
	}
	if err != nil {
		return fmt.Errorf("read the source: %w", err)
	}
	return nil
}
