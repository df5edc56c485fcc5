//go:build nightly

package kubernetes

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const weir = "kubectl exec --namespace weir deploy/weir-admin -- weir "

// home is the namespace that the guides use.
const home namespace = "weir"

// story is one installation. Each of its steps continues from the one before.
type story struct {
	guides
	*outbox
}

func TestGuides(t *testing.T) {
	node := requireNode(t)
	s := story{readGuides(t, "docs/operate/kubernetes.md", "docs/shards/manage.md"), startOutbox(t, node)}
	delete(s.guides, "GitOps") // TestRenderedManifests runs it
	namespace("shop").deleteAfter(t)
	home.deleteAfter(t)
	stopProducing := s.produce(t)
	defer stopProducing()
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"install", s.install},
		{"roll the servers", s.rollServers},
		{"evict servers", s.evictServers},
		{"roll and scale the workers", s.rollWorkers},
		{"crash workers", s.crashWorkers},
		{"force-delete and pause workers", s.loseWorkers},
		{"roll back a failed replacement", s.failReplacement},
		{"grow and shrink", s.growAndShrink},
		{"lose a volume", s.loseVolume},
		{"reject wrong values", s.rejectValues},
		{"renew the certificates", s.renew},
		{"rotate the CA", s.rotateCA},
		{"add a job and an agent", s.addJobAndAgent},
		{"back up and restore", s.restore},
		{"lose the restored founder and roll back", s.loseFounder},
		{"change the storage", s.changeStorage},
		{"reinstall without the record", s.reinstall},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			step.run(t)
			s.awaitDelivery(t, 2)
			require.Zero(t, s.staleWrites(t))
		})
		if !passed {
			t.FailNow()
		}
	}
	require.Empty(t, s.guides, "these blocks of the guides have not run")
	stopProducing()
	s.awaitDelivery(t, 0)
	require.Eventually(t, func() bool { return s.count(t, "outbox") == 0 }, patience, 100*time.Millisecond)
	require.Equal(t, s.produced*keys, s.count(t, "relayed"))
	require.Zero(t, s.staleWrites(t))
	t.Logf("%d pods have relayed %d events", s.count(t, "(SELECT DISTINCT pod FROM relayed) p"), s.produced*keys)

	_, err := s.db.Exec("BEGIN; INSERT INTO outbox (key, payload) VALUES ('k1', '0'); DELETE FROM outbox; COMMIT")
	require.NoError(t, err)
	require.Equal(t, 1, s.staleWrites(t), "the audit must notice a writer that is no owner")
}

func (s story) install(t *testing.T) {
	require.LessOrEqual(t, strings.Count(s.guides["Install"][0]+s.guides["Deploy"][0], "\n"), 5)
	out, err := try(t, "kubectl run unrestricted --image busybox:1 --dry-run=server")
	require.Error(t, err)
	require.Contains(t, out, "restricted")

	s.follow(t, "Install")
	s.follow(t, "Deploy")
	s.awaitDelivery(t, 1)
	require.Contains(t, s.follow(t, "Install"), "leader")
	s.follow(t, "Deploy")
	s.awaitWorkers(t)
	require.Equal(t, "weir-server-s1", sh(t, "kubectl get pod -n weir weir-server-s1-0 -o jsonpath='{.spec.volumes[*].secret.secretName}'"))
}

// awaitWorkers returns when both Deployments are complete, and both do work.
func (s story) awaitWorkers(t *testing.T) {
	for _, deployment := range []string{"outbox-go", "outbox-python"} {
		sh(t, "kubectl rollout status -n shop --timeout 3m deploy/"+deployment)
		await(t, "! kubectl get pods -n shop -o jsonpath='{..deletionTimestamp}' | grep .")
		s.busyPod(t, deployment)
	}
}

// withoutLapse fails if a worker restarts or loses its lease meanwhile.
func (s story) withoutLapse(t *testing.T, during func()) {
	const lapses = `for ip in $(kubectl get pods -n shop -l 'app in (outbox-go, outbox-python)' -o jsonpath='{.items[*].status.podIP}'); do
		curl -fsS $ip:9090/metrics | grep ^weir_worker_lease_lapses_total; done`
	before := sh(t, lapses)
	require.NotEmpty(t, before)
	during()
	s.awaitDelivery(t, 2)
	require.Equal(t, before, sh(t, lapses))
}

func (s story) rollServers(t *testing.T) {
	const pods = "kubectl get pods -n weir -l app.kubernetes.io/component=server -o jsonpath='{.items[*].metadata.uid}'"
	before := strings.Fields(sh(t, pods))
	s.withoutLapse(t, func() { s.follow(t, "Upgrade") })
	after := strings.Fields(sh(t, pods))
	require.Len(t, after, 3)
	require.False(t, slices.ContainsFunc(after, func(uid string) bool { return slices.Contains(before, uid) }), "a server was not restarted")
}

// eviction returns the command that evicts a server's pod, as a drain does.
func eviction(id, query string) string {
	pod := "weir-server-" + id + "-0"
	return `echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "` + pod + `"}}' |
		kubectl create --raw /api/v1/namespaces/weir/pods/` + pod + "/eviction" + query + " -f -"
}

const dryRun = "?dryRun=All"

// evictServers lets a quota keep the evicted pod from being created again.
func (s story) evictServers(t *testing.T) {
	s.withoutLapse(t, func() {
		sh(t, home.kubectl("create quota full --hard pods=0"))
		await(t, eviction("s1", ""))
		sh(t, home.kubectl("wait --for delete pod/weir-server-s1-0"))
		await(t, home.kubectl("wait --for jsonpath={.status.expectedPods}=2 pdb/weir-server"))
		fails(t, eviction("s2", dryRun), "disruption budget")
		sh(t, home.kubectl("delete quota full")+"; "+home.kubectl("annotate statefulset weir-server-s1 retry=now"))
		await(t, eviction("s2", dryRun))
	})
}

func (s story) rollWorkers(t *testing.T) {
	s.follow(t, "Roll and scale")
	s.awaitWorkers(t)
}

func processOf(t *testing.T, worker string) int { return processWith(t, "PGAPPNAME="+worker) }

// processWith finds a process of the test's PID namespace by a variable of its environment.
func processWith(t *testing.T, variable string) int {
	paths, err := filepath.Glob("/proc/[0-9]*/environ")
	require.NoError(t, err)
	for _, path := range paths {
		if environment, _ := os.ReadFile(path); bytes.Contains(environment, []byte(variable+"\x00")) {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			require.NoError(t, err)
			return pid
		}
	}
	require.FailNow(t, "no process has "+variable)
	return 0
}

// logRecovery waits for two more events of each key, which take up to a second to be produced.
func (s story) logRecovery(t *testing.T, fault string) {
	began := time.Now()
	s.awaitDelivery(t, 2)
	t.Logf("all keys were delivered again %.1f s after %s", time.Since(began).Seconds(), fault)
}

func (s story) crashWorkers(t *testing.T) {
	for _, deployment := range []string{"outbox-go", "outbox-python"} {
		pod := s.busyPod(t, deployment)
		require.NoError(t, syscall.Kill(processOf(t, pod), syscall.SIGKILL))
		s.logRecovery(t, "the crash of "+deployment)
		await(t, weir+"events | grep "+pod+" | grep NODE_EXITED")
		await(t, "kubectl wait -n shop --for condition=Ready pod/"+pod)
	}
}

// loseWorkers pauses a worker until its shards have moved, and lets it continue. A pod that is deleted with force may still run.
func (s story) loseWorkers(t *testing.T) {
	for _, deployment := range []string{"outbox-go", "outbox-python"} {
		paused := processOf(t, s.busyPod(t, deployment))
		require.NoError(t, syscall.Kill(paused, syscall.SIGSTOP))
		s.logRecovery(t, "the pause of "+deployment)
		require.NoError(t, syscall.Kill(paused, syscall.SIGCONT))
		s.awaitDelivery(t, 2)
		sh(t, "kubectl delete pod -n shop --force --grace-period 0 "+s.busyPod(t, deployment))
		s.logRecovery(t, "the forced deletion of "+deployment)
		s.awaitWorkers(t)
	}
	s.withoutLapse(t, func() {
		sh(t, "kubectl delete pod -n weir --force --grace-period 0 weir-server-s1-0")
		await(t, "kubectl wait -n weir --for condition=Ready pod/weir-server-s1-0")
	})
}

// failReplacement replaces a majority, first with values that Kubernetes would reject, and then with servers that cannot start.
func (s story) failReplacement(t *testing.T) {
	s.withoutLapse(t, func() {
		fails(t, home.upgrade("servers={s1,s4,s5},server.storage=1Gi")+" --rollback-on-failure", "CHART_STORAGE_IMMUTABLE")
		home.requireDeployed(t)
		fails(t, home.upgrade("servers={s1,s4,s5},server.args={--no-such-flag}")+" --timeout 30s", "post-upgrade hooks failed")
		require.Equal(t, []string{"s1", "s2", "s3"}, home.members(t))
		fails(t, eviction("s2", dryRun), "more than one PodDisruptionBudget")
		s.follow(t, "Roll back")
		require.Equal(t, "servers: s1 s2 s3\nunfinished:", s.follow(t, "Roll back"))
		home.requireMembers(t, "s1", "s2", "s3")
		await(t, eviction("s2", dryRun))
	})
}

func (s story) growAndShrink(t *testing.T) {
	s.withoutLapse(t, func() {
		s.follow(t, "Grow")
		home.requireMembers(t, "s1", "s2", "s3", "s4", "s5")
		s.follow(t, "Shrink")
		home.requireMembers(t, "s1", "s2", "s3")
	})
}

func (s story) loseVolume(t *testing.T) {
	s.withoutLapse(t, func() {
		home.deleteVolume(t, "s3")
		home.awaitLostVolume(t, "s3")
		s.follow(t, "Replace a lost volume")
		home.requireMembers(t, "s1", "s2", "s6")
	})
}

func (s story) rejectValues(t *testing.T) {
	for values, problem := range map[string]string{
		"servers={s1,s2,s4}":   "its id cannot be used again",
		"servers={t1,t2,t3}":   "keep none of the servers",
		"server.storge=1Gi":    "storge",
		"tls.source=somewhere": "tls/source",
	} {
		fails(t, home.upgrade(values), problem)
	}
	home.requireMembers(t, "s1", "s2", "s6")

	rendered := sh(t, "helm template weir deploy/helm/weir --set monitoring.enabled=true,tls.source=cert-manager,tls.issuerRef.name=ca,agents={n1}")
	for kind, count := range map[string]int{"Certificate": 6, "PodMonitor": 2, "PrometheusRule": 1} {
		assert.Equal(t, count, strings.Count(rendered, "\nkind: "+kind+"\n"), kind)
	}
}

func (s story) renew(t *testing.T) {
	serial := func(namespace, secret string) string {
		return sh(t, "kubectl get secret -n "+namespace+" "+secret+` -o jsonpath='{.data.tls\.crt}' | base64 -d | openssl x509 -noout -serial`)
	}
	server, worker := serial("weir", "weir-server-s1"), serial("shop", "weir-worker-outbox")
	s.withoutLapse(t, func() {
		s.follow(t, "Certificates")
		require.NotEqual(t, server, serial("weir", "weir-server-s1"))
		require.NotEqual(t, worker, serial("shop", "weir-worker-outbox"))
		await(t, `ip=$(kubectl get pod -n weir weir-server-s1-0 -o jsonpath='{.status.podIP}')
			{ openssl s_client -alpn h2 -connect $ip:7401 </dev/null || true; } | openssl x509 -noout -serial | grep `+serial("weir", "weir-server-s1"))
	})
}

func (s story) rotateCA(t *testing.T) {
	t.Setenv("SETTLE", kubeletDelay.String())
	const trusted = `kubectl get secret -n shop weir-worker-outbox -o jsonpath='{.data.ca\.crt}' | base64 -d`
	old := sh(t, trusted)
	s.withoutLapse(t, func() {
		s.follow(t, "Rotate the chart's CA")
		require.NotContains(t, sh(t, trusted), old)
		time.Sleep(kubeletDelay)
		home.requireMembers(t, "s1", "s2", "s6")
	})
}

func (s story) addJobAndAgent(t *testing.T) {
	s.follow(t, "Use `weir run` in another image")
	await(t, "[ $(kubectl logs -n shop -l app=job -c worker --tail -1 | grep -c 'working with token') = 1 ]")
	s.follow(t, "Agents and monitoring")
	await(t, weir+"node list | grep ^n1")
}

func (s story) restore(t *testing.T) {
	s.follow(t, "Back up")
	sh(t, "kubectl wait -n weir --for condition=Complete --timeout 2m job/backup-now")
	sh(t, "kubectl delete pod -n shop "+s.busyPod(t, "outbox-go")) // so the fence has tokens that the backup does not know
	s.awaitDelivery(t, 2)
	home.deleteVolume(t, "s1")
	home.deleteVolume(t, "s2")
	s.follow(t, "Restore")
	home.requireMembers(t, "r1", "r2", "r3")
	s.awaitDelivery(t, 2)
	s.awaitWorkers(t)
	require.Positive(t, s.count(t, "relayed WHERE token >> 36 > (SELECT min(token) >> 36 FROM relayed)"), "no token has the next generation")
}

// loseFounder also rolls back to the revision before the restore, one of whose servers still has the old cluster's data.
func (s story) loseFounder(t *testing.T) {
	home.deleteVolume(t, "r1")
	home.awaitLostVolume(t, "r1")
	out := sh(t, "helm rollback weir -n weir $(helm history weir -n weir --max 3 | awk 'NR == 2 {print $1}')")
	require.Contains(t, out, "CHART_ROLLBACK_INCOMPLETE")
	home.requireDeployed(t)
	home.requireMembers(t, "r1", "r2", "r3")
	sh(t, home.upgrade("servers={r2,r3,r4}"))
	home.requireMembers(t, "r2", "r3", "r4")
}

func (s story) changeStorage(t *testing.T) {
	s.withoutLapse(t, func() { s.follow(t, "Change the storage") })
	home.requireMembers(t, "t1", "t2", "t3")
}

func (s story) reinstall(t *testing.T) {
	values := filepath.Join(t.TempDir(), "values.yaml")
	sh(t, "helm get values weir -n weir -o yaml >"+values+"; helm uninstall weir -n weir --wait")
	require.Empty(t, sh(t, "kubectl get statefulsets -n weir -o name"))
	sh(t, "kubectl delete configmap -n weir weir-servers; helm install weir deploy/helm/weir -n weir -f "+values)
	home.requireMembers(t, "t1", "t2", "t3")
}
