package postgres

import (
	"net/url"

	"github.com/jackc/pgx/v5"

	"github.com/weir-project/weir/dispatcher/address"
	"github.com/weir-project/weir/dispatcher/sink/internal/replica"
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
	d, ledger, err := replica.ParseServer(uri, Scheme,
		"put it in the password file of the user that runs the agents (~/.pgpass, or set passfile=PATH), or in their environment (PGPASSWORD)",
		"application_name", "channel_binding", "connect_timeout", "krbsrvname", "passfile", "require_auth",
		"search_path", "sslcert", "sslcertmode", "sslkey", "sslmode", "sslnegotiation", "sslrootcert", "sslsni", "target_session_attrs")
	if err != nil {
		return location{}, err
	}
	if !d.Options.Has("application_name") {
		d.Options.Set("application_name", "weir")
	}
	text := Scheme + "://"
	if d.User != "" {
		text += url.PathEscape(d.User) + "@"
	}
	config, err := pgx.ParseConfig(text + d.Hosts + "/" + url.PathEscape(d.Name) + "?" + d.Options.Encode())
	if err != nil {
		return location{}, replica.Invalid(uri, err.Error(), address.Form(Scheme))
	}
	config.RuntimeParams["client_encoding"] = "UTF8" // the default is the database's encoding
	config.DialFunc = replica.Dialer().DialContext
	return location{d, config, ledger}, nil
}
