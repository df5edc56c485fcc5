//go:build full && unix

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/database"
)

func TestMain(m *testing.M) { os.Exit(process.Main(m, 1)) }

// Each voter has its own candidate, so a vote that is lost, repeated or missed by a new owner shows in its next response.
func TestEveryVoteCountsOnceThroughDeploysAndResizes(t *testing.T) {
	program := filepath.Join(t.TempDir(), "tally")
	out, err := exec.Command("go", "build", "-o", program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	at := database.New(t, database.PostgreSQL)
	db, err := at.Open()
	require.NoError(t, err)
	defer func() { _ = db.Close() }()
	schema, err := os.ReadFile("schema.sql")
	require.NoError(t, err)
	_, err = db.Exec(string(schema))
	require.NoError(t, err)

	dir := t.TempDir()
	cluster := process.Launch(t, process.Command(t, "dev", "--dir", dir, "--port", "0", "--servers", "1", "--agents", "0"))
	defer func() {
		require.NoError(t, cluster.Signal(os.Interrupt))
		cluster.RequireExit(t, 0)
	}()
	require.Eventually(t, func() bool { return strings.Contains(cluster.Output(), "stays up") }, process.WaitLimit, 50*time.Millisecond)
	addresses := process.FreeAddresses(t, 5)
	start := func(address string) (stop func()) {
		cmd := exec.CommandContext(t.Context(), program)
		cmd.Env = []string{"WEIR_DIR=" + dir, "ADDRESS=" + address, "DATABASE_URL=" + at.URL(), "LOAD_TIME=300ms"}
		worker := process.Launch(t, cmd)
		require.Eventually(t, func() bool { return count(t.Context(), http.MethodGet, address, "nobody") == "0" }, process.WaitLimit, 50*time.Millisecond)
		return func() {
			require.NoError(t, worker.Signal(os.Interrupt))
			worker.RequireExit(t, 0)
		}
	}
	old := []func(){start(addresses[1]), start(addresses[2])}
	defer start(addresses[0])() // it receives all requests

	ctx, stopVoting := context.WithCancel(t.Context())
	var voters sync.WaitGroup
	for voter := range 40 {
		voters.Go(func() {
			for votes := 1; ctx.Err() == nil; votes++ {
				if !assert.Equal(t, strconv.Itoa(votes), count(t.Context(), http.MethodPost, addresses[0], fmt.Sprint("c", voter))) {
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	for i, stop := range old {
		defer start(addresses[3+i])()
		process.Launch(t, process.Command(t, "group", "resize", "tally", "--shards", []string{"48", "6"}[i], "--wait", "--dir", dir)).RequireExit(t, 0)
		stop()
	}
	stopVoting()
	voters.Wait()
}

// count returns the response's text, or the error.
func count(ctx context.Context, method, address, name string) string {
	request, _ := http.NewRequestWithContext(ctx, method, "http://"+address+"/"+name, http.NoBody)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(response.Body)
	return strings.TrimSpace(string(body))
}
