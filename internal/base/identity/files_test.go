package identity

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

const day = 24 * time.Hour

var (
	s1  = Identity{Name: "s1", Role: Server}
	ann = Identity{Name: "ann", Role: Operator}
)

func newCA(t *testing.T) *Authority {
	a, err := CreateAuthority(t.TempDir(), time.Now().Add(-100*day))
	require.NoError(t, err)
	return a
}

// issue creates a certificate that is valid for ten days from now+offset.
func issue(t *testing.T, a *Authority, id Identity, offset time.Duration) Files {
	dir := t.TempDir()
	require.NoError(t, a.Issue(dir, time.Now().Add(offset), 10*day, false, id))
	return id.FilesIn(dir)
}

func read(t *testing.T, path string) string {
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

func write(t *testing.T, path, text string) {
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func loadError(f Files) error {
	_, err := load(f, hclog.NewNullLogger(), time.Now)
	return err
}

func requireReason(t *testing.T, err error, reason string, mentions ...string) {
	t.Helper()
	var e *Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, reason, e.Reason, e.Line())
	for _, text := range mentions {
		require.Contains(t, e.Line(), text)
	}
}

func TestFileEncodings(t *testing.T) {
	ca := newCA(t)
	newline := func(with string) func(string) string {
		return func(s string) string { return strings.ReplaceAll(s, "\n", with) }
	}
	for name, encode := range map[string]func(string) string{
		"CRLF":     newline("\r\n"),
		"BOM":      func(s string) string { return "\xef\xbb\xbf" + s },
		"UTF-16":   func(s string) string { return "\xff\xfe" + strings.Join(strings.Split(s, ""), "\x00") + "\x00" },
		"comments": func(s string) string { return "Bag Attributes\n  name: a-b\n" + s + "# end" },
		"DER": func(s string) string {
			b, _ := pem.Decode([]byte(s))
			return string(b.Bytes)
		},
	} {
		f := issue(t, ca, s1, 0)
		for _, path := range []string{f.CA, f.Cert, f.Key} {
			write(t, path, encode(read(t, path)))
		}
		require.NoError(t, loadError(f), name)
	}
	for _, damage := range []func(string) string{
		newline("\r"), newline("\n  "), newline(""), newline(`\n`), func(s string) string { return strings.TrimSpace(s) + s },
	} {
		f := issue(t, ca, s1, 0)
		write(t, f.CA, damage(read(t, f.CA)))
		requireReason(t, loadError(f), ReasonFileInvalid, f.CA, "with its line breaks and without indentation")
	}
	f := issue(t, ca, s1, 0)
	write(t, f.Cert, read(t, f.Key)+read(t, f.CA)+read(t, f.Cert))
	require.NoError(t, loadError(Files{f.CA, f.Cert, f.Cert}), "key, CA and certificate in one file")
}

func TestBadCertificatesAtStartup(t *testing.T) {
	ca := newCA(t)
	f, foreign := issue(t, ca, s1, 0), issue(t, newCA(t), s1, 0)
	cases := []struct {
		files                 Files
		reason, names, remedy string
	}{
		{issue(t, ca, s1, -20*day), ReasonExpired, "s1.server.weir", "weir tls issue server s1 --force"},
		{issue(t, ca, s1, day), ReasonNotYetValid, "s1.server.crt", "clock"},
		{Files{f.CA, foreign.Cert, foreign.Key}, ReasonUntrusted, foreign.Cert, "weir tls issue server s1"},
		{Files{f.CA, f.Cert, foreign.Key}, ReasonFileInvalid, foreign.Key, "issued together"},
		{Files{f.CA, f.Key, f.Cert}, ReasonFileInvalid, "--tls-cert " + f.Key, checkFlags},
		{Files{f.Cert, f.CA, f.Key}, ReasonFileInvalid, "--tls-ca " + f.Cert, checkFlags},
		{Files{f.CA, f.Cert, ""}, ReasonFileInvalid, "--tls-key is missing", checkFlags},
		{Files{f.CA, f.Cert + "x", f.Key}, ReasonFileInvalid, f.Cert + "x", "check the path"},
		{Files{t.TempDir(), f.Cert, f.Key}, ReasonFileInvalid, "is a directory", "check the path"},
		{Files{os.DevNull, f.Cert, f.Key}, ReasonFileInvalid, "is empty", "copy"},
	}
	for _, c := range cases {
		requireReason(t, loadError(c.files), c.reason, c.names, c.remedy)
	}
	t.Logf("%d bad configurations rejected", len(cases))
}

func TestIssuingPreservesExistingFiles(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	ca, err := CreateAuthority(dir, now)
	require.NoError(t, err)
	f, caKey := s1.FilesIn(dir), filepath.Join(dir, CAKey)
	before := read(t, f.CA) + read(t, caKey)

	_, err = CreateAuthority(dir, now)
	requireReason(t, err, ReasonFileExists)
	for _, out := range []string{f.CA, caKey} {
		_, err = WriteBundle(out, issue(t, newCA(t), s1, 0).CA)
		requireReason(t, err, ReasonFileExists)
	}
	require.NoError(t, newCA(t).Issue(dir, now, day, true, s1))
	require.Equal(t, before, read(t, f.CA)+read(t, caKey))

	requireReason(t, ca.Issue(dir, now, day, false, ann, s1), ReasonFileExists, "--force")
	for _, name := range []string{"", "../a", "a b", "*", "a.", "a,b", "é", "a\n", strings.Repeat("a", 129)} {
		requireReason(t, ca.Issue(dir, now, day, true, ann, Identity{Name: name, Role: Agent}), ReasonWrongName)
	}
	require.NoFileExists(t, ann.FilesIn(dir).Key)

	require.NoError(t, os.Chmod(f.Key, 0o644))
	require.NoError(t, ca.Issue(dir, now, day, true, s1))
	for _, key := range []string{f.Key, caKey} {
		info, err := os.Stat(key)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
	}
	for _, name := range []string{"DB_1", "host.example.com", "s1.server", strings.Repeat("a", 128)} {
		require.NoError(t, start(t, issue(t, ca, Identity{Name: name, Role: Agent}, 0), 0).Require(name, Agent))
	}
}

func TestOnlyLoopbackWorksWithoutTLS(t *testing.T) {
	for _, address := range []string{"localhost:1", "127.0.0.9:1", "[::1]:1"} {
		require.NoError(t, CheckAddress("it", address, s1, false))
	}
	for _, address := range []string{":1", "0.0.0.0:1", "[::]:1", "192.0.2.1:1", "[2001:db8::1]:1", "localhost.example:1"} {
		requireReason(t, CheckAddress("it", address, s1, false), ReasonRequired, "weir tls ca", "weir tls issue server s1")
		require.NoError(t, CheckAddress("it", address, s1, true))
	}
}

// process is a store with its own clock, polled by the test.
type process struct {
	*Store

	skew   time.Duration
	logged strings.Builder
}

func start(t *testing.T, f Files, skew time.Duration) *process {
	p := &process{skew: skew}
	var err error
	p.Store, err = load(f, hclog.New(&hclog.LoggerOptions{Output: &p.logged}), func() time.Time { return time.Now().Add(p.skew) })
	require.NoError(t, err)
	return p
}

func TestNoErrorQuotesAKeyThatWasGivenAsAPath(t *testing.T) {
	files := issue(t, newCA(t), ann, 0)
	key := read(t, files.Key)
	body := strings.Split(key, "\n")[1]
	for _, files.Key = range []string{key, strings.ReplaceAll(key, "\n", " "), body} {
		err := loadError(files)
		requireReason(t, err, ReasonFileInvalid, "--tls-key")
		require.NotContains(t, err.Error(), body[20:40])
	}
}
