package address_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/address"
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

func TestPasswords(t *testing.T) {
	for uri, shown := range map[string]string{
		"postgres://u:secret@h/d":          "postgres://u:...@h/d",
		"postgres://u:se/cret@h:1/d":       "postgres://u:...@h:1/d",
		"postgres://u:se@cret@h/d?a=b":     "postgres://u:...@h/d",
		"postgres://u@h/d?a=b&password=s":  "postgres://u@h/d",
		"postgres://h/d?sslPassword=s":     "postgres://h/d",
		"mysql://u@h/d?pass%77ord=secret":  "mysql://u@h/d",
		"kafka://:secret@h":                "kafka://:...@h",
		"anything:place?password=secret&x": "anything:place",
	} {
		require.True(t, address.HoldsPassword(uri), uri)
		require.Equal(t, shown, address.WithoutPassword(uri))
	}
	for _, uri := range []string{
		"sqlite:/a/b:c@d.db?ledger=true", "wal2json:C:/x@y", "postgres://u@h:5432/d?passfile=/home/weir/.pgpass",
		"postgres://h:5432/d", "postgres://[::1]:5432/d", "",
	} {
		require.False(t, address.HoldsPassword(uri), uri)
		require.Equal(t, uri, address.WithoutPassword(uri))
	}
}
