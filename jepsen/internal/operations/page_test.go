//go:build nightly

package operations

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/jepsen/internal/release"
)

// scenarios each have a cluster, on which they must run every block of their scenarioSections.
var scenarios = map[string]struct {
	run          func(*walkthrough)
	needsRelease bool
	groupsAlone  bool
}{
	"groups":   {run: (*walkthrough).groups, groupsAlone: true},
	"restore":  {run: (*walkthrough).restore},
	"recover":  {run: (*walkthrough).recoverDirectory},
	"maintain": {run: (*walkthrough).maintain},
	"move":     {run: (*walkthrough).move, needsRelease: true},
}

func TestOperationsPage(t *testing.T) {
	t.Parallel()
	for name, sections := range scenarioSections {
		scenario := scenarios[name]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var env []string
			if scenario.needsRelease {
				env = append(env, withRelease(t, release.First))
			}
			isolated(t, func(t *testing.T) {
				w := &walkthrough{site: newSite(t), page: readOperations(t)}
				w.sh("make build; export PATH=$PWD/bin:$PATH") // the page assumes weir on the workstation
				if !scenario.groupsAlone {
					w.shop = startPostgres(t).newPair("shop", "orders")
				}
				scenario.run(w)
				w.requireRan(w.page.in(sections...))
				if w.shop != nil {
					count(t, "rows equal in source and sink", w.shop.verify(), 100)
				}
			}, env...)
		})
	}
}

// walkthrough follows the operations page while the cluster replicates a live PostgreSQL database.
type walkthrough struct {
	*site
	page page
	shop *pair
}

const createShop = `weir source install 'postgres://weir@` + databaseHost + `:5432/shop?sslmode=disable'
weir changefeed create shop --source 'postgres://weir@db:5432/shop?sslmode=disable' --sink 'postgres://weir@db:5432/shop_copy?sslmode=disable' \
	--table orders,at=40:70 --timeout 1m
`

func (w *walkthrough) start() clusterStatus {
	w.follow("Create a cluster", "Prepare the hosts", "Start the hosts", "Add agents")
	w.sh(createShop)
	return w.healthy(founders...)
}

func (w *walkthrough) follow(sections ...string) {
	w.t.Helper()
	w.run(w.page.in(sections...)...)
}

type clusterStatus struct {
	Cluster, Leader   string
	Generation, Level uint64
	HashesEqual       bool `json:"hashes_equal"`
	Members           []struct {
		ID, Address string
		Voter       bool
		InContact   bool `json:"in_contact"`
	}
}

// healthy checks that exactly these hosts are voters, that their agents are live, and that changes are replicated.
func (w *walkthrough) healthy(hosts ...string) (status clusterStatus) {
	w.t.Helper()
	eventually(w.t, func(_ context.Context, t *assert.CollectT) {
		w.query(t, "cluster status", &status)
		var members []string
		for _, m := range status.Members {
			require.True(t, m.Voter && m.InContact, "%+v", m)
			var node struct{ Status string }
			w.query(t, "node get "+m.ID, &node)
			require.Equal(t, "live", node.Status, m.ID)
			members = append(members, m.ID)
		}
		require.ElementsMatch(t, hosts, members)
		require.True(t, status.HashesEqual)
	})
	w.shop.verify()
	return status
}

// destroy kills the servers of some hosts and deletes their data directories.
func (w *walkthrough) destroy(hosts string) {
	w.sh(`for host in ` + hosts + `; do kill -9 $(<../$host.weir-server.pid); done
		for host in ` + hosts + `; do ssh root@$host rm -r /var/lib/weir/server; done`)
}

// groups installs, backs up, upgrades and recovers a cluster that has a worker and no agent.
func (w *walkthrough) groups() {
	tokens := func() (all []string) {
		eventually(w.t, func(_ context.Context, t *assert.CollectT) {
			var list struct {
				Shards []struct{ Phase, Token string }
			}
			w.query(t, "group shards orders", &list)
			require.Len(t, list.Shards, 4)
			all = nil
			for _, shard := range list.Shards {
				require.Equal(t, "running", shard.Phase)
				all = append(all, shard.Token)
			}
		})
		return all
	}
	w.follow("Create a cluster", "Prepare the hosts", "Start the hosts", "Connect a worker", "Back up")
	before := tokens()
	w.sh("cp bin/weir next; echo next >>next; mv next bin/weir; make packages") // the worker runs the old file
	w.follow("Upgrade", "Raise the feature level")
	require.Equal(w.t, before, tokens(), "the upgrade has restarted a shard")
	w.destroy("s1 s2 s3")
	w.follow("Recover", "From a backup", "Start the recovered cluster")
	require.NotSubset(w.t, before, tokens())
	require.NotContains(w.t, strings.ToLower(w.sh("weir status")), "agent")
}

func (w *walkthrough) maintain() {
	w.start()
	w.follow("systemd", "Disk space")
	w.healthy(founders...)
	w.diagnose()
	w.rotateCertificates()

	// Release 0.1.0 has no TLS, so a marked copy of this build stands in for the new version. TestRollingUpgrade runs two real
	// versions.
	w.sh("cp bin/weir previous; echo next >>bin/weir; make packages")
	for _, step := range [][2]string{{"Upgrade", "bin/weir"}, {"Roll back", "previous"}, {"Upgrade", "bin/weir"}} {
		w.follow(step[0])
		for _, pid := range w.pids() {
			w.sh("cmp /proc/" + pid + "/exe " + step[1])
		}
		w.healthy(founders...)
	}
	w.follow("Raise the feature level")

	w.follow("Join a server")
	w.follow("Prepare the hosts", "Start the hosts", "Add agents")
	w.healthy("s1", "s2", "s3", "s4")
	w.follow("Remove an agent", "Remove a server")
	w.healthy(founders...)
	w.sh("ip link set s3 down")
	w.follow("Replace a server")
	w.follow("Prepare the hosts", "Start the hosts", "Add agents")
	w.healthy("s1", "s2", "s5")
}

// diagnose runs the sections that inspect a cluster over TLS. None of them restarts a process.
func (w *walkthrough) diagnose() {
	pids := w.pids()
	w.follow("Health checks", "Logs")
	eventually(w.t, func(_ context.Context, t *assert.CollectT) {
		require.Contains(t, readFile(w.t, workPath("s1.weir-server.log")), "the log level is debug")
	})
	w.follow("Profiles", "Debug bundle")
	require.Empty(w.t, w.sh("gzip --test cpu.pprof; tar -xOf weir-debug.tar.gz weir-debug/errors.txt"))
	require.Contains(w.t, w.sh("tar -xOf weir-debug.tar.gz weir-debug/process-2/metrics.txt"), "weir_node_gate_open")
	require.Contains(w.t, w.sh("tar -xOf weir-debug.tar.gz weir-debug/cluster/changefeed-1.json"), "postgres://weir@db:5432/shop")
	require.Equal(w.t, pids, w.pids())
}

func (w *walkthrough) rotateCertificates() {
	const oldOperator = "weir cluster status --tls-cert leaked/admin.operator.crt --tls-key leaked/admin.operator.key"
	pids := w.pids()
	w.follow("Renew certificates", "Renew the agents' certificates")
	w.sh("cp -r tls leaked; " + oldOperator)
	rotation := w.page.in("Rotate the CA")
	w.run(rotation[0])
	w.follow("Renew certificates", "Renew the agents' certificates")
	w.run(rotation[1])
	eventually(w.t, func(_ context.Context, t *assert.CollectT) {
		output, err := w.try(oldOperator)
		require.Error(t, err, "a certificate of the old CA is still accepted")
		require.Contains(t, output, "certificate")
	})
	w.healthy(founders...)
	require.Equal(w.t, pids, w.pids(), "rotation needs no restart")
}

func (w *walkthrough) restore() {
	before := w.start()
	w.follow("Back up")
	w.shop.awaitSlotAdvance()
	w.destroy("s1 s2 s3")
	// A host that was set up for release 0.4.0 has no join.
	w.sh(`ssh root@s1 "sed -i 's/^join:.*/join:/' /etc/weir/server.yaml && ! systemctl restart weir-server"`)
	require.Contains(w.t, readFile(w.t, workPath("s1.weir-server.log")), "DATA_DIR_LOST")
	w.follow("Recover", "From a backup", "Start the recovered cluster")
	require.Greater(w.t, w.healthy(founders...).Generation, before.Generation)
}

func (w *walkthrough) recoverDirectory() {
	before := w.start()
	w.destroy("s2 s3")
	w.follow("Recover", "From a data directory", "Start the recovered cluster")
	require.Greater(w.t, w.healthy(founders...).Generation, before.Generation)

	// The restored server lists no peer that could object. Here it loses its whole disk, and keeps only its configuration.
	w.destroy("s1")
	w.sh("ssh root@s1 'rm /var/lib/weir-cluster/id; systemctl restart weir-server || true'")
	eventually(w.t, func(_ context.Context, t *assert.CollectT) {
		_, err := w.try("ssh root@s1 systemctl is-active weir-server")
		require.Error(t, err, "the emptied server still runs")
	})
}

// move takes a loopback cluster of release 0.1.0 to three machines, and then to another subnet.
func (w *walkthrough) move() {
	w.sh(`mount --bind ../hosts /etc/hosts
		install -D '` + os.Getenv(releaseVar) + `' previous/weir
		export PATH=$PWD/previous:$PATH WEIR_SERVERS=127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403
		peers=s1=127.0.0.1:7421=127.0.0.1:7401,s2=127.0.0.1:7422=127.0.0.1:7402,s3=127.0.0.1:7423=127.0.0.1:7403
		for id in s1 s2 s3; do
			weir server --id $id --data data/$id --peer $peers &>../loopback.$id.log &
			echo $! >>server.pids
			weir agent --node $id --data data/agent.$id &>../loopback.agent.$id.log &
			echo $! >>agent.pids
		done
		` + createShop)
	before := w.healthy(founders...)
	w.sh("export PATH=$PWD/bin:$PATH")
	w.follow("Create a cluster", "Prepare the hosts")
	w.sh(`for pid in $(cat agent.pids server.pids); do kill $pid; tail --pid $pid -s 0.05 -f /dev/null; done`)
	w.shop.change()
	w.follow("Move a loopback cluster to TLS", "Add agents")
	after := w.healthy(founders...)
	require.Equal(w.t, before.Cluster, after.Cluster)
	require.Greater(w.t, after.Level, before.Level)

	w.sh(`ip addr add 198.51.100.200/24 dev lan
		for n in 1 2 3; do
			ssh root@s$n "ip addr flush dev eth0 && ip addr add 198.51.100.$n/24 dev eth0 && ip route add default via 198.51.100.200"
		done`)
	w.follow("Change addresses", "Give agents new addresses")
	for _, m := range w.healthy(founders...).Members {
		require.Contains(w.t, m.Address, "198.51.100.")
	}
}
