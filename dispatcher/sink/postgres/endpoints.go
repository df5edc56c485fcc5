package postgres

// Endpoints returns every HOST:PORT that the driver may dial for a URI. The host of a Unix socket is its directory.
func Endpoints(uri string) ([]string, error) {
	loc, err := parseURI(uri)
	return loc.hosts.Endpoints(), err
}
