package database

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
)

// Kind is a database product and configuration.
type Kind int

// The kinds. Logical is PostgreSQL with logical decoding and replication slots.
const (
	PostgreSQL Kind = iota + 1
	Logical
	MariaDB
)

// String is the product's name.
func (k Kind) String() string {
	switch k {
	case PostgreSQL, Logical:
		return "PostgreSQL"
	case MariaDB:
		return "MariaDB"
	default:
		return fmt.Sprintf("database of unknown kind %d", int(k))
	}
}

// ErrMissing reports that the database is not installed.
var ErrMissing = errors.New("is not installed; `make databases` installs it")

// Program finds a program that comes with a kind, for example pgbench.
func (k Kind) Program(name string) (string, error) { return k.program(name) }

// program finds an executable, preferring Debian's newest versioned directory to PATH.
func (k Kind) program(name string) (string, error) {
	if k != MariaDB {
		found, err := filepath.Glob("/usr/lib/postgresql/*/bin/" + name)
		if err != nil {
			return "", fmt.Errorf("look for %s: %w", name, err)
		}
		if len(found) > 0 {
			// Versions have had two digits since 10.
			return slices.Max(found), nil
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s %w (%w)", k, ErrMissing, err)
	}
	return path, nil
}

// user returns the system account to use when the caller is root. Neither database runs as root.
func (k Kind) user() string {
	if k == MariaDB {
		return "mysql"
	}
	return "postgres"
}
