package address_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/address"
)

func TestParse(t *testing.T) {
	d, err := address.Parse("postgres://we%40ir@db1:5432,db2/shop%20a?sslmode=require", "postgres", "sslmode", "ledger")
	require.NoError(t, err)
	require.Equal(t, address.Database{User: "we@ir", Hosts: "db1:5432,db2", Name: "shop a", Options: url.Values{"sslmode": {"require"}}}, d)
	for uri, why := range map[string]string{
		"mysql://h/d": "does not begin with postgres://", "postgres:///d": "missing host", "postgres://u@/d": "missing host",
		"postgres://h": "missing database", "postgres://h/": "missing database", "postgres://h/a/b": "missing database",
		"postgres://h/d?speed=1": `option "speed" is unknown`, "postgres://h/d?%zz": "invalid query string",
		"postgres://%zz@h/d":      "invalid escape",
		"postgres://u:secret@h/d": "it contains a password",
	} {
		_, err := address.Parse(uri, "postgres")
		require.ErrorContains(t, err, why, uri)
		require.NotContains(t, err.Error(), "secret")
	}
}
