package postgres

import (
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/internal/base/address"
)

// Scheme is the URI scheme of this sink.
const Scheme = "postgres"

// location is a parsed URI.
type location struct {
	address.Database
	hosts libpq.Hosts
	// config is that of the first host.
	config *pgx.ConnConfig
	ledger bool
}

// CheckURI validates a URI without connecting.
func CheckURI(uri string) error {
	_, err := parseURI(uri)
	return err
}

func parseURI(uri string) (location, error) {
	d, ledger, err := replica.ParseServer(uri, Scheme, "put it "+libpq.WherePasswordsGo, append(libpq.Options(), "search_path")...)
	if err != nil {
		return location{}, err
	}
	hosts, err := libpq.Parse(uri, d, *replica.Dialer(), "search_path")
	if err != nil {
		return location{}, replica.Invalid(uri, err.Error(), address.Form(Scheme))
	}
	for _, config := range hosts.Configs {
		config.RuntimeParams["client_encoding"] = "UTF8" // the default is the database's encoding
	}
	return location{d, hosts, hosts.Configs[0], ledger}, nil
}

// refusedConfig returns the configuration of the host at which a password was refused, or else the first.
func (l *location) refusedConfig(err error) *pgconn.Config {
	failures := []error{err}
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		failures = joined.Unwrap()
	}
	for _, failure := range failures {
		attempt, connecting := errors.AsType[*pgconn.ConnectError](failure)
		if _, refused := errors.AsType[*pgconn.PgError](failure); refused && connecting {
			return attempt.Config
		}
	}
	return &l.config.Config
}
