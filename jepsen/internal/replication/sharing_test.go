//go:build nightly

package replication

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/jepsen/cluster"
)

// threeAgents returns a cluster of which only the server and the first agent are running.
func threeAgents(t *testing.T) *testCluster {
	c := &testCluster{cli: process.Weir(t)}
	var err error
	c.Cluster, err = cluster.New(cluster.Config{Dir: t.TempDir(), Binary: c.cli, Servers: 1, Agents: 3})
	require.NoError(t, err)
	t.Cleanup(func() { c.Stop(0) })
	require.NoError(t, c.Servers[0].Start())
	require.NoError(t, c.Agents[0].Start())
	eventually(t, waitLimit, func() error {
		_, err := c.try(t, "node", "get", c.Agents[0].Name)
		return err
	})
	return c
}

// runningByNode counts the running dispatchers of all changefeeds.
func (c *testCluster) runningByNode(t *testing.T) (counts map[string]int, total int) {
	var list struct{ Dispatchers []dispatcher }
	c.read(t, &list, "dispatcher", "list", "--limit", "0")
	counts = map[string]int{}
	for _, d := range list.Dispatchers {
		if d.Phase == "running" {
			counts[d.Node]++
			total++
		}
	}
	return counts, total
}

// The first agent finds all of the work waiting, and the others follow a second apart.
func TestAgentsThatStartTogetherShareTheWork(t *testing.T) {
	const tables, dispatchers = 63, 64
	c, dir := threeAgents(t), t.TempDir()
	log, args := new(strings.Builder), []string{"changefeed", "create", "shards"}
	log.WriteString(`{"action":"B","nextlsn":"0/1000"}` + "\n")
	for i := range tables {
		fmt.Fprintf(log, `{"action":"I","schema":"public","table":"t%d","columns":[{"name":"id","type":"integer","value":1}],`+
			`"pk":[{"name":"id","type":"integer"}]}`+"\n", i)
		args = append(args, "--table", fmt.Sprintf("t%d", i))
	}
	log.WriteString(`{"action":"C","nextlsn":"0/1000"}` + "\n")
	source := filepath.Join(dir, "log.ndjson")
	require.NoError(t, os.WriteFile(source, []byte(log.String()), 0o600))
	c.run(t, append(args, "--source", "wal2json:"+source+"?follow=true", "--sink", "sqlite:"+filepath.Join(dir, "replica.db"))...)
	require.True(t, c.Agents[0].Stop(waitLimit))

	var last time.Time
	for _, agent := range c.Agents {
		time.Sleep(time.Second)
		require.NoError(t, agent.Start())
		last = time.Now()
	}
	for counts, total := c.runningByNode(t); ; counts, total = c.runningByNode(t) {
		fewest := dispatchers
		for _, agent := range c.Agents {
			fewest = min(fewest, counts[agent.Name])
		}
		require.Less(t, time.Since(last), waitLimit, "the agents run %v", counts)
		if total == dispatchers && fewest >= dispatchers/3*85/100 {
			t.Logf("%v after the last agent was started, the agents run %v", time.Since(last).Round(time.Millisecond), counts)
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func TestIdleChangefeedsUseOneSlotEachAndOnePerAgent(t *testing.T) {
	const feeds = 20
	c := threeAgents(t)
	for _, agent := range c.Agents[1:] {
		require.NoError(t, agent.Start())
	}
	c.awaitAgents(t)
	source, _ := ownServer(t, postgres15)
	sink := newDB(t, postgres)
	c.install(t, source)
	for i := range feeds {
		tables := []string{fmt.Sprintf("a%d", i), fmt.Sprintf("b%d", i), fmt.Sprintf("c%d", i)}
		for _, table := range tables {
			source.exec(t, "CREATE TABLE "+table+" (id int PRIMARY KEY); INSERT INTO "+table+" VALUES (1)")
		}
		c.create(t, source, sink, append(tableFlags(tables...), "--new-tables", "ignore")...).awaitEqual(t, tables...)
	}
	const countSlots = "SELECT count(*) FROM pg_replication_slots"
	slots := fmt.Sprint(feeds + len(c.Agents))
	source.await(t, countSlots, slots)
	// The scheduler may move a dispatcher once it has run for 30 s.
	for end := time.Now().Add(40 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		require.Equal(t, slots, source.value(t, countSlots))
	}
	counts, total := c.runningByNode(t)
	require.Equal(t, 4*feeds, total)
	require.Len(t, counts, len(c.Agents))
	t.Logf("%d changefeeds use %s slots, and the agents run %v", feeds, slots, counts)
}
