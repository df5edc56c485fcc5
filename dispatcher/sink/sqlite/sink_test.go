package sqlite

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fsm"
)

func TestDeleteWithEveryKindOfKey(t *testing.T) {
	for declared, values := range map[string][]string{
		"bigint": {"-9223372036854775808", "-1", "0", "9007199254740993"}, "numeric(20,4)": {"-10.5000", "-9", "2.50", "10.00"},
		"double precision": {"-1e300", "-0.1", "0", "1.5", "NaN"}, "real": {"-2.5", "0.1", "16777216"}, "text": {"", "a", "a b", "é", "😀"},
		"boolean": {"false", "true"}, "bytea": {"", "\x00", "\x00\x01", "\xff"},
		"timestamp with time zone": {"2026-12-01 13:10:18+00", "2026-12-02 00:00:00+00"},
	} {
		t.Run(declared, func(t *testing.T) {
			for cut := 1; cut < len(values); cut++ {
				path := dbPath(t)
				s := newSink(t, Config{})
				var changes []dispatcher.Change
				for _, v := range values {
					changes = append(changes, sinktest.Row(sinktest.Typed("k", declared, v)))
				}
				whole := at(path).Open(t, s, sinktest.Target{})
				sinktest.Claim(t, whole, 1, 1, fsm.Position{})
				sinktest.Write(t, whole, 1, changes...)
				low := at(path).Open(t, s, sinktest.Target{Span: fsm.Span{End: changes[cut].Key}})
				sinktest.Claim(t, low, 2, 1, fsm.Position{})
				require.NoError(t, low.Delete(t.Context(), sinktest.Always))
				require.Equal(t, []string{strconv.Itoa(len(values) - cut)}, query(t, path, "SELECT count(*) FROM t"))
				high := at(path).Open(t, s, sinktest.Target{Span: fsm.Span{Start: changes[cut].Key}})
				sinktest.Claim(t, high, 3, 1, fsm.Position{})
				require.NoError(t, high.Delete(t.Context(), sinktest.Always))
				require.Equal(t, []string{"0"}, query(t, path, "SELECT count(*) FROM t"))
			}
		})
	}
}

func TestBadFiles(t *testing.T) {
	dir := t.TempDir()
	text := filepath.Join(dir, "text.db")
	require.NoError(t, os.WriteFile(text, []byte(strings.Repeat("this is no database. ", 100)), 0o600))
	damaged := dbPath(t)
	w := at(damaged).Open(t, newSink(t, Config{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	require.NoError(t, w.Close())
	content, err := os.ReadFile(damaged)
	require.NoError(t, err)
	for i := 4096; i < len(content); i++ {
		content[i] = 0xA5
	}
	require.NoError(t, os.WriteFile(damaged, content, 0o600))
	for path, want := range map[string]struct{ reason, text string }{
		text:                                  {ReasonCorrupt, "is not a SQLite database"},
		damaged:                               {ReasonCorrupt, "is damaged"},
		dir:                                   {ReasonInvalidSink, "not a regular file"},
		filepath.Join(dir, "missing", "x.db"): {ReasonUnwritable, "check that its directory exists"},
		filepath.Join(text, "below-a-file", "db"): {ReasonUnwritable, "check its path"},
	} {
		s := newSink(t, Config{})
		w, err := s.Open(t.Context(), at(path).Spec(sinktest.Target{}))
		if err == nil {
			_, err = w.Claim(t.Context(), dispatcher.Token{Epoch: 9, Claim: 1}, fsm.Position{}, sinktest.Always)
			require.NoError(t, w.Close())
		}
		require.ErrorContains(t, err, want.reason, path)
		require.ErrorContains(t, err, want.text, path)
		require.ErrorContains(t, err, path)
		require.NotContains(t, err.Error(), "\n", "one sentence")
		require.Zero(t, s.files.Len(), "nothing stays open")
	}
}

func TestBadURIs(t *testing.T) {
	s := newSink(t, Config{})
	for uri, text := range map[string]string{
		"mysql:x": "does not begin with sqlite:", "sqlite:": "missing file path", "sqlite::memory:": "missing file path",
		"sqlite:x?speed=1": `option "speed" is unknown`, "sqlite:x?ledger=perhaps": "true or false", "sqlite:x?%zz": "invalid query string",
	} {
		spec := at("x").Spec(sinktest.Target{})
		spec.URI = uri
		_, err := s.Open(t.Context(), spec)
		require.Equal(t, ReasonInvalidSink, sinktest.Stop(t, err).Reason)
		require.ErrorContains(t, err, text)
	}
	spec := at(dbPath(t)).Spec(sinktest.Target{})
	spec.Cluster = ""
	_, err := s.Open(t.Context(), spec)
	require.ErrorContains(t, err, "names no cluster")
	require.Zero(t, s.files.Len())
	_, err = New(Config{BusyTimeout: -1})
	require.Error(t, err)
}

func TestPathsWithOddCharacters(t *testing.T) {
	path := filepath.Join(t.TempDir(), "100% odd #1 & ü.db")
	w := at(path).Open(t, newSink(t, Config{}), sinktest.Target{})
	sinktest.Claim(t, w, 1, 1, fsm.Position{})
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	require.NoError(t, w.Close())
	require.FileExists(t, path)
	require.Equal(t, []string{"1"}, query(t, path, "SELECT id FROM t"))
}
