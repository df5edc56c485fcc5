package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCreateRejectsNamesThatTheSinkCannotTellApart(t *testing.T) {
	log, sink := filepath.Join(t.TempDir(), "log.ndjson"), filepath.Join(t.TempDir(), "sink.db")
	require.NoError(t, os.WriteFile(log, []byte(`{"action":"B","nextlsn":"0/10"}
{"action":"I","schema":"public","table":"t","columns":[{"name":"id","type":"integer","value":1},{"name":"ID","type":"integer","value":2}]}
{"action":"C","nextlsn":"0/10"}
`), 0o600))
	for table, reason := range map[string]string{"t": "SINK_COLUMN_NAME", "Users": "SINK_TABLE_NAME"} {
		r := run(t, shop(), "changefeed", "create", "new", "--source", "wal2json:"+log, "--sink", "sqlite:"+sink, "--unseen", "--table",
			"users", "--table", table)
		require.Equal(t, ExitUsage, r.code)
		require.Contains(t, r.stderr, reason)
		require.NoFileExists(t, sink)
	}
}
