//go:build full

package cli

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/cli/changefeed"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/jepsen/database"
)

func TestSinkReleaseFreesOnlyAbandonedClaims(t *testing.T) {
	for name, create := range map[string]func(*testing.T) string{
		"PostgreSQL": func(t *testing.T) string { return database.New(t, database.PostgreSQL).URL() },
		"MariaDB":    func(t *testing.T) string { return database.New(t, database.MariaDB).URL() },
		"SQLite": func(t *testing.T) string {
			path := filepath.Join(t.TempDir(), "sink.db")
			require.NoError(t, os.WriteFile(path, nil, 0o600))
			return "sqlite:" + path
		},
	} {
		t.Run(name, func(t *testing.T) {
			uri := create(t)
			require.NoError(t, changefeed.WithFence(uri, func(fence sqltoken.Config) error {
				testRelease(t, uri, fence)
				return nil
			}))
		})
	}
}

func testRelease(t *testing.T, uri string, fence sqltoken.Config) {
	r, allow, sequence := newScriptedRig(t), func() error { return nil }, uint64(0)
	claim := func(table, cluster, changefeed string) (*sqltoken.Guard, error) {
		fence.Table, fence.Owner = table, sqltoken.Owner{Cluster: cluster, Changefeed: changefeed}
		g, err := sqltoken.New(fence)
		require.NoError(t, err)
		sequence++
		_, err = g.Claim(t.Context(), sqltoken.Token{Epoch: sequence}, sqltoken.Position{}, allow)
		return g, err
	}
	write := func(g *sqltoken.Guard) error {
		sequence++
		return g.Guarded(t.Context(), allow, func(context.Context, sqltoken.Tx) (sqltoken.Effect, error) {
			return sqltoken.Effect{Resume: &sqltoken.Position{TS: sequence}}, nil
		})
	}
	release := func(flags string, code int, output string) {
		t.Helper()
		got := r.run("sink release " + uri + " --watch 1ms " + flags)
		require.Regexp(t, output, got.stdout+got.stderr)
		require.Equal(t, code, got.code)
	}
	const own, foreign = "--cluster test --changefeed shop", "--cluster lost --changefeed shop"

	release(own, ExitFailed, "Check the URI") // no fence table yet
	live, err := claim("a", "test", "shop")
	require.NoError(t, err)
	lost, err := claim("b", "lost", "shop")
	require.NoError(t, err)
	r.apply(&fsm.CreateChangefeed{Name: "shop", Source: "x:a", Sink: uri, SinkFenced: true})
	r.apply(&fsm.CreateChangefeed{Name: "other", Source: "x:a", Sink: "x:alias", SinkFenced: true})

	release(own+" --force", ExitRejected, "(?s)SINK_IN_USE.*weir changefeed remove shop")
	release("--cluster test --changefeed other", ExitRejected, "(?s)SINK_IN_USE.*x:alias.*--force")
	release(foreign, ExitRejected, "(?s)SINK_IN_USE.*--force")
	release("--cluster LOST --changefeed shop --force", ExitRejected, `(?s)UNKNOWN_CLAIM.*"shop" of cluster "lost"`)
	release(foreign+" --force --dry-run", ExitOK, "would release 1 range")

	watched := make(chan result, 1)
	go func() { watched <- r.run("sink release " + uri + " --force --watch 1m " + foreign) }()
	for ; len(watched) == 0; time.Sleep(50 * time.Millisecond) {
		require.NoError(t, write(lost))
	}
	require.Regexp(t, "(?s)SINK_IN_USE.*still writing", (<-watched).stderr)
	_, err = claim("b", "test", "successor")
	require.ErrorAs(t, err, new(*sqltoken.OtherOwnerError))

	release(foreign+" --force -o json", ExitOK, `"ranges": 1`)
	release(foreign+" --force", ExitOK, "released 0 ranges")
	require.ErrorAs(t, write(lost), new(*sqltoken.StaleError))
	require.NoError(t, write(live))
	_, err = claim("b", "test", "successor")
	require.NoError(t, err)

	r.must("changefeed remove shop")
	release(own, ExitOK, "released 1 range")
}
