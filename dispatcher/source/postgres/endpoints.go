package postgres

import (
	"net"
	"strconv"
)

// Endpoints returns every HOST:PORT that the driver may dial for a URI. The host of a Unix socket is its directory.
func Endpoints(uri string) ([]string, error) {
	loc, err := parseURI(uri)
	if err != nil {
		return nil, err
	}
	all := []string{net.JoinHostPort(loc.config.Host, strconv.Itoa(int(loc.config.Port)))}
	for _, f := range loc.config.Fallbacks {
		all = append(all, net.JoinHostPort(f.Host, strconv.Itoa(int(f.Port))))
	}
	return all, nil
}
