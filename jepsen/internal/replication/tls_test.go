//go:build nightly

package replication

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/database"
)

// tlsPassword is that of the user app, whom both servers admit only over TLS and with a client certificate.
const tlsPassword = "correct-horse"

func TestVerifiedTLSWithPasswords(t *testing.T) {
	t.Parallel()
	c, files := sharedCluster(t), newTLSFiles(t)
	source, pgSink := postgresWithTLS(t, files)
	mariaSink := mariadbWithTLS(t, files)
	source.exec(t, orders)
	c.install(t, source)

	// Each variant breaks one thing, which shows that the connections below check it.
	wrongCA, wrongHost := strings.NewReplacer("/ca.crt", "/other-ca.crt"), strings.NewReplacer("127.0.0.1", "localhost")
	wrongPassword := strings.NewReplacer("/right", "/wrong")
	noCertificate := strings.NewReplacer(files.path("client.crt"), "", files.path("client.key"), "")
	for _, bad := range []struct {
		change            *strings.Replacer
		postgres, mariadb string
	}{
		{wrongCA, "unknown authority", "unknown authority"},
		{wrongHost, "match localhost", "match localhost"},
		{wrongPassword, "password authentication failed", "Access denied"},
		{noCertificate, "client certificate", "Access denied"},
	} {
		c.requireNoConnection(t, bad.postgres, "source", "slots", bad.change.Replace(source.uri))
		c.requireNoConnection(t, bad.postgres, openSink(bad.change.Replace(pgSink.uri))...)
		c.requireNoConnection(t, bad.mariadb, openSink(bad.change.Replace(mariaSink.uri))...)
	}
	c.requireNoConnection(t, "the password came from "+files.path("wrong.pgpass"), "source", "slots", wrongPassword.Replace(source.uri))
	c.requireNoConnection(t, "require_auth", "source", "slots", strings.Replace(source.uri, "scram-sha-256", "md5", 1))
	c.requireNoConnection(t, "unknown authority", openSink(wrongCA.Replace(mariaSink.with("tls=verify-ca").uri))...)

	feeds := []*feed{c.create(t, source, pgSink, "--table", "orders"), c.create(t, source, mariaSink, "--table", "orders")}
	for _, f := range feeds {
		f.awaitEqual(t)
	}
	source.exec(t, "ALTER TABLE orders ADD COLUMN n int DEFAULT 3", "UPDATE orders SET v = 'over TLS' WHERE id = 1")
	for _, f := range feeds {
		f.awaitEqual(t)
	}
	// This mode ignores the host name, so the command gets as far as reading the claims.
	require.Equal(t, "UNKNOWN_CLAIM", c.rejected(t, openSink(wrongHost.Replace(mariaSink.with("tls=verify-ca").uri))...).Reason)

	require.NotContains(t, c.run(t, "log", "list", "--limit", "0", "-o", "json"), tlsPassword)
	for _, p := range c.Processes() {
		output, err := os.ReadFile(p.LogFile)
		require.NoError(t, err)
		require.NotContains(t, string(output), tlsPassword, p.Name)
	}
}

// openSink returns a command that connects to a sink and changes nothing.
func openSink(uri string) []string {
	return []string{"sink", "release", uri, "--cluster", "other", "--changefeed", "other", "--force", "--dry-run", "--watch", "0s"}
}

func (c *testCluster) requireNoConnection(t *testing.T, why string, args ...string) {
	t.Helper()
	_, err := c.try(t, args...)
	require.Error(t, err, args)
	// The command capitalizes and wraps the cause.
	require.Contains(t, strings.ToLower(strings.Join(strings.Fields(err.Error()), " ")), strings.ToLower(why), args)
	require.NotContains(t, err.Error(), tlsPassword)
}

// postgresWithTLS returns two databases of a new server. Their URIs name app, and their pools the administrator.
func postgresWithTLS(t *testing.T, files tlsFiles) (source, sink *db) {
	source, server := ownServer(t, postgres15)
	sink = source.sibling(t, "")
	key, err := os.ReadFile(files.path("server.key"))
	require.NoError(t, err)
	writeAsServer(t, server, "server.key", key)
	writeAsServer(t, server, "pg_hba.conf", []byte(
		"hostssl all app 127.0.0.1/32 scram-sha-256 clientcert=verify-ca\nhost all "+source.at.User+" 127.0.0.1/32 trust\n"))
	source.exec(t,
		"CREATE ROLE app LOGIN SUPERUSER PASSWORD '"+tlsPassword+"'",
		"ALTER SYSTEM SET ssl_cert_file = '"+files.path("server.crt")+"'",
		"ALTER SYSTEM SET ssl_ca_file = '"+files.path("ca.crt")+"'",
		"ALTER SYSTEM SET ssl = on",
		"SELECT pg_reload_conf()")
	source.await(t, "SHOW ssl", "on")
	files.write(t, "right.pgpass", []byte("*:*:*:app:"+tlsPassword+"\n"))
	files.write(t, "wrong.pgpass", []byte("*:*:*:app:not-"+tlsPassword+"\n"))
	for _, d := range []*db{source, sink} {
		d.uri = fmt.Sprintf("postgresql://app@%s/%s?sslmode=verify-full&sslrootcert=%s&sslcert=%s&sslkey=%s&passfile=%s"+
			"&channel_binding=require&require_auth=scram-sha-256&sslnegotiation=postgres&ssl_min_protocol_version=TLSv1.3&tcp_user_timeout=9000",
			d.at.Address(), d.at.Name, files.path("ca.crt"), files.path("client.crt"), files.path("client.key"), files.path("right.pgpass"))
	}
	return source, sink
}

// writeAsServer writes a file in the data directory. PostgreSQL rejects a key that another account owns or may read.
func writeAsServer(t *testing.T, server *database.Server, name string, content []byte) {
	info, err := os.Stat(server.Folder)
	require.NoError(t, err)
	owner := info.Sys().(*syscall.Stat_t)
	path := filepath.Join(server.Folder, "data", name)
	require.NoError(t, os.WriteFile(path, content, 0o600))
	require.NoError(t, os.Chown(path, int(owner.Uid), int(owner.Gid)))
}

func mariadbWithTLS(t *testing.T, files tlsFiles) *db {
	server, err := database.StartWith(t.Context(), database.MariaDB, database.Options{Args: []string{
		"--ssl-ca=" + files.path("ca.crt"), "--ssl-cert=" + files.path("server.crt"), "--ssl-key=" + files.path("server.key"),
	}})
	if err != nil {
		database.SkipOrFail(t, err)
	}
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	at, err := server.Create(t.Context(), "app")
	require.NoError(t, err)
	sink := open(t, mariadb, at)
	sink.exec(t, "CREATE USER app@'127.0.0.1' IDENTIFIED BY '"+tlsPassword+"' REQUIRE X509", "GRANT ALL ON app.* TO app@'127.0.0.1'")
	files.write(t, "right.cnf", []byte("[client]\npassword="+tlsPassword+"\n"))
	files.write(t, "wrong.cnf", []byte("[client]\npassword=not-"+tlsPassword+"\n"))
	sink.uri = fmt.Sprintf("mysql://app@%s/app?ssl-ca=%s&ssl-cert=%s&ssl-key=%s&option-file=%s",
		at.Address(), files.path("ca.crt"), files.path("client.crt"), files.path("client.key"), files.path("right.cnf"))
	return sink
}
