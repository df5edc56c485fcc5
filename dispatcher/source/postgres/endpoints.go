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
	var all []string
	for _, config := range loc.configs {
		all = append(all, net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))))
		for _, f := range config.Fallbacks {
			all = append(all, net.JoinHostPort(f.Host, strconv.Itoa(int(f.Port))))
		}
	}
	return all, nil
}
