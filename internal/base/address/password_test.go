package address_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weir-project/weir/internal/base/address"
)

func TestPasswordsAreFoundInEverySyntax(t *testing.T) {
	for shown, uris := range map[string][]string{
		"postgres://...": {
			"postgres://u:secret@h/d", "postgres://:secret@h/d", "postgres://u:secret@[::1]:5432/d", "postgres://u:secret@h1:1,h2:2/d",
			// Unescaped delimiters.
			"postgres://u:se/cret@h:1/d", "postgres://u:se@cret@h/d?a=b", "postgres://u:se#cret@h/d", "postgres://u:se?cret@h/d",
			"postgres://u:se?cr=et@h/d", "postgres://u:12/34@h/d", "postgres://u:12?34@h/d", "postgres://u:12#34@h/d", "postgres://u:12?a=b@h/d",
			"postgres://u:/secret@h/d", "postgres://u:?secret@h/d", "postgres://u:100%@h/d", "postgres://u:se]/cret@h/d",
			"postgres://u:se\ncret@h/d", "postgres://u:se://cret@h/d", "postgres://u@azure:se/cret@h/d",
			// Escaped delimiters.
			"postgres://u:se%40cret@h/d", "postgres://u%3Asecret@h/d", "postgres://u:secret%40h/d",
			// Options.
			"postgres://u@h/d?a=b&password=s", "postgres://h/d?sslPassword=s", "postgres://h/d?pass%77ord=s", "postgres://h/d?password%3Ds",
			"postgres://h/d?a=%zz;PASSWORD=s", "postgres://h/d&password=s", "postgres://h/d password=s", "postgres://h/d#password=s",
			"postgres://h/d?pass=s", "postgres://h/d?oauth_client_secret=s", "postgres://h/d?scram_client_key=s",
		},
		"postgresql://...": {"postgresql://u:secret@h/d", "postgresql:///d?host=h&password=s"},
		"POSTGRES://...":   {"POSTGRES://u:secret@h/d"},
		"postgres:...":     {"postgres:/u:secret@h/d", "postgres:u:secret@h/d", "postgres:host=h password=s"},
		"mysql://...":      {"mysql://u:secret@tcp(h:3306)/d", "mysql://u@h/d?pwd=s", "mysql://(host=h,password=s)/d", "mysql://h/d?password2=s"},
		"jdbc:...": {
			"jdbc:postgresql://h/d?user=u&password=s", "jdbc:mysql://u:secret@h/d", "jdbc:sqlserver://h;user=u;Password=s",
			"jdbc:oracle:thin:u/secret@h:1521/d",
		},
		"app:...": {
			"app:secret@tcp(h:3306)/d", "app:/se?cret@tcp(h)/d", "app:secret@unix(/run/s)/d", "app:secret@/d", "app:secret@h/d",
			"app:se?cret@h:5432/d",
		},
		"u:...":       {"u:secret@h/d"},
		"sqlite:...":  {"sqlite:/db?password=s"},
		"kafka://...": {"kafka://:secret@h", "kafka://h?sasl.password=s", "kafka://h?from=amqp://u:secret@h", "kafka://h?from=amqp%3A%2F%2Fu%3As%40h"},
		"...": {
			"host=h user=u password=secret dbname=d", "host=h password = 'se cret'", "password=s", "host=::1\tPassword=s",
			"Server=h;Uid=u;Pwd=secret;", `{"host": "h", "password": "secret"}`, " postgres://u:secret@h/d", "'postgres://u:secret@h/d'",
			"postgres//u:secret@h/d", "//u:secret@h/d", "postgres%3A%2F%2Fu%3Asecret%40h%2Fd", "DATABASE_URL=postgres://u:secret@h/d",
			"PGPASSWORD=secret psql -h h",
		},
	} {
		for _, uri := range uris {
			assert.True(t, address.HoldsPassword(uri), uri)
			assert.Equal(t, shown, address.WithoutPassword(uri), uri)
		}
	}
}

func TestURIsWithoutAPasswordAreLeftAlone(t *testing.T) {
	for _, uri := range []string{
		"", "memory", "sqlite:/a/b:c@d.db?ledger=true", "sqlite:/srv/password=1/x.db", "wal2json:C:/x@y/z",
		"postgres://h:5432/d", "postgres://[::1]:5432/d", "postgres://[::1]/d@e", "postgres://h:5432/d%40e", "postgres://u@azure@h:5432/d",
		"postgres://u@h:5432/d?passfile=/home/ann@example.com/.pgpass", "postgres://u@h:5432/d?require_auth=password&sslmode=require",
		"postgres://u@h:5432/passwords?exclude=public.password_resets", "postgres://u@%2Frun%2Fpostgresql:5432/d",
		"kafka://b1:9092,b2:9092/topic?owner=ops@example.com", "kafka://b:9092?owner=ops@example.com", "kafka://b/t?password_file=/etc/p&pass=2",
		"s3://bucket/a:b@c", "file:/srv/ann@example.com/log", "queue:orders@broker", "queue:orders?owner=ops@example.com/eu", "mem:",
	} {
		assert.False(t, address.HoldsPassword(uri), uri)
		assert.Equal(t, uri, address.WithoutPassword(uri))
	}
}
