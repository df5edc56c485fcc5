package sqlite

import (
	"errors"
	"os"

	"github.com/weir-project/weir/fence/sqltoken"
)

// WithFence calls use with access to an existing file's fence table, as [sqltoken.Release] needs. It creates no tables.
func (s *Sink) WithFence(uri string, use func(sqltoken.Config) error) error {
	loc, err := parseURI(uri)
	if err != nil {
		return err
	}
	if info, err := os.Stat(loc.path); err != nil || !info.Mode().IsRegular() { // connecting would create the file
		return invalid(uri, "the path is not an accessible file")
	}
	f, err := s.openFile(loc.path)
	if err != nil {
		return err
	}
	return errors.Join(use(sqltoken.Config{DB: f.db, Dialect: sqltoken.SQLite(), Begin: f.begin}), f.close())
}
