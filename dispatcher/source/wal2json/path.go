package wal2json

// Path returns the file that a URI refers to, without opening it.
func Path(uri string) (string, error) {
	loc, err := parseURI(uri)
	return loc.path, err
}
