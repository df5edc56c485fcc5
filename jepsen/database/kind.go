package database

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// Kind is a database product and configuration.
type Kind int

// The kinds. Logical is PostgreSQL with logical decoding and replication slots. Logical18 is the same with PostgreSQL 18 and
// without wal2json. Debian 12 has no packages for Logical18 and MySQL, so they come from conda-forge; see [PrefixVariable].
const (
	PostgreSQL Kind = iota + 1
	Logical
	MariaDB
	Logical18
	MySQL
)

// PrefixVariable is the environment variable that overrides /opt/weir-databases, where `make databases` installs the kinds from
// conda-forge as postgresql-18 and mysql.
const PrefixVariable = "WEIR_DATABASES"

// String is the product's name.
func (k Kind) String() string {
	switch k {
	case PostgreSQL, Logical, Logical18:
		return "PostgreSQL"
	case MariaDB:
		return "MariaDB"
	case MySQL:
		return "MySQL"
	default:
		return fmt.Sprintf("database of unknown kind %d", int(k))
	}
}

// mysqlFamily reports whether the kind speaks MySQL's protocol.
func (k Kind) mysqlFamily() bool { return k == MariaDB || k == MySQL }

// ErrMissing reports that the database is not installed.
var ErrMissing = errors.New("is not installed; `make databases` installs it")

// Program finds a program that comes with a kind, for example pgbench. It prefers Debian's newest versioned directory to PATH.
func (k Kind) Program(name string) (string, error) {
	if dir := map[Kind]string{Logical18: "postgresql-18", MySQL: "mysql"}[k]; dir != "" {
		path, err := exec.LookPath(filepath.Join(cmp.Or(os.Getenv(PrefixVariable), "/opt/weir-databases"), dir, "bin", name))
		if err != nil {
			return "", fmt.Errorf("%s %w if micromamba is available (%w)", dir, ErrMissing, err)
		}
		return path, nil
	}
	if k != MariaDB {
		found, err := filepath.Glob("/usr/lib/postgresql/*/bin/" + name)
		if err != nil {
			return "", fmt.Errorf("look for %s: %w", name, err)
		}
		if len(found) > 0 {
			// Major versions have had two digits since 10, so the greatest path is the newest version.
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
	if k.mysqlFamily() {
		return "mysql"
	}
	return "postgres"
}
