package libpq_test

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/internal/base/address"
	"github.com/weir-project/weir/internal/base/advice"
)

func parse(t *testing.T, uri string) (*pgx.ConnConfig, error) {
	t.Helper()
	d, err := address.Parse(uri, "postgres", libpq.Options()...)
	require.NoError(t, err, uri)
	hosts, err := libpq.Parse(uri, d, net.Dialer{})
	if err != nil {
		return nil, err
	}
	return hosts.Configs[len(hosts.Configs)-1], nil
}

func TestOptionsTakeEffect(t *testing.T) {
	config, err := parse(t, "postgresql://u%40x@a,b/d%20e?ssl=true&channel_binding=require&require_auth=scram-sha-256&sslnegotiation=direct"+
		"&ssl_min_protocol_version=TLSv1.3&options=-c%20a%3Db+c&fallback_application_name=mine"+
		"&gssencmode=disable&sslcompression=0&client_encoding=UTF8&keepalives_idle=30&tcp_user_timeout=1000&load_balance_hosts=disable")
	require.NoError(t, err)
	assert.Equal(t, []string{"u@x", "b", "d e"}, []string{config.User, config.Host, config.Database})
	assert.Equal(t, []string{"require", "scram-sha-256", "direct"}, []string{config.ChannelBinding, config.RequireAuth, config.SSLNegotiation})
	assert.Equal(t, map[string]string{"application_name": "mine", "options": "-c a=b+c"}, config.RuntimeParams, "the server gets nothing else")
	require.Empty(t, config.Fallbacks, "there is no attempt in plaintext")
	assert.EqualValues(t, tls.VersionTLS13, config.TLSConfig.MinVersion)
}

func TestOptionsThatCannotBeHonoredAreRejected(t *testing.T) {
	for query, want := range map[string]string{
		"sslcrl=/crl.pem":                       "revocation",
		"sslcrldir=/crls":                       "revocation",
		"gssencmode=require":                    "GSSAPI",
		"gssencmode=disable&gssencmode=require": "GSSAPI",
		"requirepeer=postgres":                  "Unix socket",
		"requiressl=1":                          "use sslmode",
		"hostaddr=192.0.2.1":                    "in place of the host name",
		"service=app":                           "in the URI",
		"client_encoding=LATIN1":                "UTF8",
		"ssl=true&sslmode=prefer":               "use only sslmode",
		"sslnegotiation=fast":                   "postgres or direct",
		"sslnegotiation=direct&sslmode=allow":   "cannot be used with sslmode=allow",
		"ssl_min_protocol_version=TLSv2":        "TLSv1.2 or TLSv1.3",
		"ssl_max_protocol_version=TLSv1.1":      "at least TLSv1.2",
		"keepalives_idle=soon":                  "whole number",
		"channel_binding=yes":                   "channel_binding",
	} {
		_, err := parse(t, "postgres://u@h/d?"+query)
		assert.ErrorContains(t, err, want, query)
	}
}

func TestPasswordFailuresAreToldApart(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("PGPASSFILE", filepath.Join(home, ".pgpass")) // the driver does not read HOME
	t.Setenv("PGPASSWORD", "")
	file := filepath.Join(home, "pass+words")
	require.NoError(t, os.WriteFile(file, []byte("h:5432:d:u:secret\n"), 0o600))
	remedy := func(uri string) string {
		config, err := parse(t, uri)
		require.NoError(t, err)
		text := advice.With(libpq.ExplainPassword(uri, &config.Config)).Line()
		assert.NotContains(t, text, "secret")
		return text
	}
	assert.Contains(t, remedy("postgres://u@h:5432/d?passfile="+file), "the password came from "+file)
	assert.Contains(t, remedy("postgres://v@h:5432/d?passfile="+file), "no matching line; add h:5432:d:v:PASSWORD")
	assert.Contains(t, remedy("postgres://u@h/d?passfile="+file+"2"), "no such file")
	assert.Contains(t, remedy("postgres://u@h/d?passfile=~/x"), "is not expanded")
	t.Setenv("PGPASSFILE", "")
	assert.Contains(t, advice.With(libpq.ExplainPassword("postgres://u@h/d", &new(pgx.ConnConfig).Config)).Line(), "no password was found")
	t.Setenv("PGPASSWORD", "secret")
	assert.Contains(t, remedy("postgres://u@h/d?passfile="+file), "came from PGPASSWORD")
}
