//go:build full && unix

package main

import (
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardpgx"
	"github.com/weir-project/weir/shards/shardstest"
)

// loseCommits ends the session in every third of the first commits, so that their outcome is unknown.
const loseCommits = `CREATE SEQUENCE commits;
CREATE FUNCTION hang_up() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	IF nextval('commits') IN (1, 4, 7) THEN PERFORM pg_terminate_backend(pg_backend_pid()); END IF;
	RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER hang_up AFTER INSERT ON views INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION hang_up()`

func TestMain(m *testing.M) { os.Exit(process.Main(m, 1)) }

const pages = 20

func newDatabase(t *testing.T, more string) *sql.DB {
	t.Helper()
	db, err := shardpgx.Open(database.New(t, database.PostgreSQL).URL())
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	schema, err := os.ReadFile("schema.sql")
	require.NoError(t, err)
	_, err = db.Exec(string(schema) + more)
	require.NoError(t, err)
	return db
}

func stored(db *sql.DB) (total int) {
	_ = db.QueryRow("SELECT coalesce(sum(count), 0) FROM views").Scan(&total) // an error leaves a wrong total
	return total
}

// start returns a worker, and a function that views every page through it.
func start(t *testing.T, cluster *shardstest.Cluster, db *sql.DB, config shards.Config) (worker *shardstest.Worker, viewAll func(want string)) {
	t.Helper()
	app := newViews(db)
	config.Group, config.Lease = "views", 10*time.Second
	svc, err := service.New(app.config(cluster.Config(config)))
	require.NoError(t, err)
	t.Cleanup(func() { svc.Close() })
	return cluster.Start(svc.Worker()), func(want string) {
		for page := range pages {
			response := httptest.NewRecorder()
			svc.HTTP(pageName, app).ServeHTTP(response, httptest.NewRequest(http.MethodPost, fmt.Sprint("/", page), nil))
			require.Equal(t, want+"\n", response.Body.String())
		}
	}
}

func TestViewsAreSavedDespiteLostCommitsAndInAShutdown(t *testing.T) {
	db := newDatabase(t, loseCommits)
	worker, viewAll := start(t, shardstest.New(t), db, shards.Config{Count: 2, Address: "127.0.0.1:1"})
	viewAll("1")
	require.Eventually(t, func() bool { return stored(db) == pages }, process.WaitLimit, 100*time.Millisecond)
	viewAll("2")
	require.NoError(t, worker.Stop())
	require.Equal(t, 2*pages, stored(db))
}

func TestMoveDuringAnOutageLosesNoViews(t *testing.T) {
	const grace = time.Second
	db, cluster := newDatabase(t, ""), shardstest.New(t)
	_, viewAll := start(t, cluster, db, shards.Config{Count: 1, Address: "127.0.0.1:1", StopGrace: grace})
	viewAll("1")
	next, _ := start(t, cluster, db, shards.Config{Count: 1, Address: "127.0.0.1:2", StopGrace: grace})
	_, err := db.Exec("ALTER TABLE views RENAME TO unavailable")
	require.NoError(t, err)
	viewAll("2")
	cluster.BeginMove("0", next)
	time.Sleep(2 * grace) // the stop grace does not limit saving
	_, err = db.Exec("ALTER TABLE unavailable RENAME TO views")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return stored(db) == 2*pages }, process.WaitLimit, 100*time.Millisecond)
}
