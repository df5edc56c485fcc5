package sqlite

import (
	"context"
	"errors"
	"os"
)

// Exists reports whether the URI is that of a SQLite sink whose file exists.
func Exists(uri string) bool {
	loc, err := parseURI(uri)
	if err != nil {
		return false
	}
	_, err = os.Stat(loc.path)
	return err == nil
}

// CheckAccess returns an error unless this process may write or create the file. It does neither.
func (*Sink) CheckAccess(_ context.Context, uri string) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	if problems := checkAccess(loc.path); len(problems) > 0 {
		return errors.New(problems[0].Detail)
	}
	return nil
}
