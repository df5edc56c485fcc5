package libpq

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// WherePasswordsGo completes the sentence "put the password ...".
const WherePasswordsGo = "in the password file of the user that runs the agents (~/.pgpass, or set passfile=PATH), " +
	"or in their environment (PGPASSWORD)"

// ExplainPassword explains a failed password authentication. The server's message is the same whether the driver sent a
// wrong password or found none, and the driver ignores a password file that it cannot read.
func ExplainPassword(uri string, config *pgconn.Config) (origin, nextStep string) {
	if os.Getenv("PGPASSWORD") != "" {
		return "the password came from PGPASSWORD in the environment of the process that connected, which overrides any password file",
			"correct or unset PGPASSWORD, and restart that process"
	}
	named := cmp.Or(optionsOf(uri)["passfile"], os.Getenv("PGPASSFILE"))
	home, _ := os.UserHomeDir() // without a home directory the driver finds no default file either
	file := cmp.Or(named, filepath.Join(home, ".pgpass"))
	if config.Password != "" {
		return fmt.Sprintf("the password came from %s", file), "correct the password in that file"
	}
	_, err := os.ReadFile(file) //nolint:gosec // the driver has tried this file already, and its content is discarded
	switch {
	case strings.HasPrefix(named, "~"):
		return fmt.Sprintf("no password was sent, because the ~ in password file %s is not expanded", named), "give an absolute path"
	case err == nil:
		return fmt.Sprintf("no password was sent, because %s has no matching line", file),
			fmt.Sprintf("add %s:%d:%s:%s:PASSWORD", passfileHost(config), config.Port, config.Database, config.User)
	case named != "" || !errors.Is(err, os.ErrNotExist):
		return fmt.Sprintf("no password was sent, because the password file cannot be read (%v)", err), "create it on every agent's machine"
	default:
		return "no password was found", "put it " + WherePasswordsGo + ", which must be set when they start"
	}
}

// passfileHost returns the host that the driver looks up in a password file.
func passfileHost(config *pgconn.Config) string {
	if filepath.IsAbs(config.Host) {
		return "localhost"
	}
	return config.Host
}
