package feeduri

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANewURIVerifiesTLSOffLoopbackUnlessItNamesAMode(t *testing.T) {
	for uri, added := range map[string]string{
		"postgres://u@db/d":                         "?sslmode=verify-full",
		"postgres://u@127.0.0.1:1,db:2/d?ddl=false": "&sslmode=verify-full",
		"postgres://u@localhost.example/d?ssl=true": "&sslmode=verify-full",
		"postgres://u@db/d?sslmode=":                "&sslmode=verify-full",
		"postgres://u@db/d?sslmode=disable":         "",
		"postgres://u@localhost,[::1]:2/d":          "",
		"postgres://u@%2Frun%2Fpostgresql/d":        "",
		"mysql://u@[2001:db8::1]/d":                 "?tls=true",
		"mysql://u@db:3306/d?ledger=true":           "&tls=true",
		"mysql://u@127.0.0.1:3306/d":                "?tls=preferred",
		"mysql://u@db/d?tls=false":                  "",
		"mysql://u@localhost/d?ssl-ca=/ca.crt":      "",
		"kafka://broker/topic":                      "",
		"sqlite:/replica.db":                        "",
	} {
		require.Equal(t, uri+added, WithTLSMode(uri))
		require.Equal(t, uri+added, WithTLSMode(uri+added), "the command and each server apply it in turn")
	}
	require.Equal(t, "postgres://u@db/d?sslmode=verify-full", WithTLSMode("postgresql://u@localhost/d?host=db"))
}
