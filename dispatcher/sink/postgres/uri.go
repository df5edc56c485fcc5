package postgres

import (
	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/dispatcher/address"
	"github.com/weir-project/weir/dispatcher/sink/internal/replica"
	"github.com/weir-project/weir/internal/connector/libpq"
)

// Scheme is the URI scheme of this sink.
const Scheme = "postgres"

// location is a parsed URI.
type location struct {
	address.Database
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
	config, err := libpq.Parse(uri, d, *replica.Dialer(), "search_path")
	if err != nil {
		return location{}, replica.Invalid(uri, err.Error(), address.Form(Scheme))
	}
	config.RuntimeParams["client_encoding"] = "UTF8" // the default is the database's encoding
	return location{d, config, ledger}, nil
}
