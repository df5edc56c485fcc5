package sqlite

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/weir-project/weir/dispatcher/internal/replica"
)

// Scheme is the URI scheme of this sink.
const Scheme = "sqlite"

type location struct {
	path   string // absolute
	ledger bool
}

func parseURI(uri string) (location, error) {
	rest, ok := strings.CutPrefix(uri, Scheme+":")
	if !ok {
		return location{}, invalid(uri, "it does not begin with "+Scheme+":")
	}
	path, query, _ := strings.Cut(rest, "?")
	if path == "" || path == ":memory:" {
		return location{}, invalid(uri, "missing file path")
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return location{}, invalid(uri, "invalid query string")
	}
	absolute, err := filepath.Abs(path)
	if err != nil {
		return location{}, fmt.Errorf("sink %s: %w", uri, err)
	}
	loc := location{path: absolute}
	for name := range values {
		if name != "ledger" {
			return location{}, invalid(uri, fmt.Sprintf("option %q is unknown", name))
		}
		loc.ledger, err = strconv.ParseBool(values.Get(name))
		if err != nil {
			return location{}, invalid(uri, "ledger must be true or false")
		}
	}
	return loc, nil
}

func invalid(uri, why string) error { return replica.Invalid(uri, why, Scheme+":PATH") }

// dsn returns the driver's data source name for a file.
func dsn(path string, busy time.Duration) string {
	u := url.URL{Scheme: "file", Path: path}
	// synchronous(FULL) makes an acknowledged commit survive a power failure, even in WAL mode.
	u.RawQuery = url.Values{"_pragma": {fmt.Sprintf("busy_timeout(%d)", busy.Milliseconds()), "synchronous(FULL)"}}.Encode()
	return u.String()
}
