package mysql

// Endpoints returns every HOST:PORT that the driver may dial for a URI.
func Endpoints(uri string) ([]string, error) {
	loc, err := parse(uri)
	if err != nil {
		return nil, err
	}
	return []string{loc.config.Addr}, nil
}
