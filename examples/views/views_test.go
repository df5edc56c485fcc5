//go:build full && unix

package main

import (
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

func TestViewsAreSavedDespiteLostCommitsAndInAShutdown(t *testing.T) {
	db, err := shardpgx.Open(database.New(t, database.PostgreSQL).URL())
	require.NoError(t, err)
	defer func() { _ = db.Close() }()
	schema, err := os.ReadFile("schema.sql")
	require.NoError(t, err)
	_, err = db.Exec(string(schema) + loseCommits)
	require.NoError(t, err)

	cluster, app := shardstest.New(t), newViews(db)
	svc, err := service.New(service.Config[struct{}]{
		Worker: cluster.Config(shards.Config{Group: "views", Count: 2, Address: "127.0.0.1:1", Lease: 10 * time.Second}), Background: app.saveRegularly,
	})
	require.NoError(t, err)
	defer svc.Close()
	worker := cluster.Start(svc.Worker())
	const pages = 20
	viewAll := func(want string) {
		for page := range pages {
			response := httptest.NewRecorder()
			svc.HTTP(pageName, app).ServeHTTP(response, httptest.NewRequest(http.MethodPost, fmt.Sprint("/", page), nil))
			require.Equal(t, want+"\n", response.Body.String())
		}
	}
	stored := func() (total int) {
		_ = db.QueryRow("SELECT coalesce(sum(count), 0) FROM views").Scan(&total) // an error leaves a wrong total
		return total
	}
	viewAll("1")
	require.Eventually(t, func() bool { return stored() == pages }, process.WaitLimit, 100*time.Millisecond)
	viewAll("2")
	require.NoError(t, worker.Stop())
	require.Equal(t, 2*pages, stored())
}
