//go:build full

package mysql

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTLSOptionsThatWouldBeIgnoredAreRejected(t *testing.T) {
	for query, want := range map[string]string{
		"ssl-ca=/ca&tls=false":                 "does not verify the server",
		"ssl-ca=/ca&tls=skip-verify":           "does not verify the server",
		"ssl-ca=/ca&tls=preferred":             "does not verify the server",
		"ssl-cert=/c&ssl-key=/k&tls=preferred": "without the client certificate",
		"ssl-cert=/c":                          "together",
		"ssl-key=/k":                           "together",
		"tls=verify-ca":                        "needs ssl-ca",
		"tls=false&tls=true":                   "more than once",
		"ssl-ca=missing.pem":                   "ssl-ca cannot be read",
		"ssl-ca=tls.go":                        "contains no PEM certificate",
		"ssl-cert=tls.go&ssl-key=tls.go":       "cannot be loaded",
	} {
		_, err := parseURI("mysql://u@h/d?" + query)
		assert.ErrorContains(t, err, want, query)
	}
}
