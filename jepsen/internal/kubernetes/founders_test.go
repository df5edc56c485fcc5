//go:build nightly

package kubernetes

import (
	"fmt"
	"testing"
)

func TestAFounderLosesItsVolumeBeforeTheSecondHookHasRun(t *testing.T) {
	requireNode(t)
	const n namespace = "interrupted"
	n.deleteAfter(t)
	sh(t, `kubectl create namespace interrupted
		helm template weir deploy/helm/weir -n interrupted --set "image=$IMAGE,servers={s1}" |
			sed '/name: weir-finish-/,/^spec:/s/^spec:/&\n  suspend: true/' | kubectl apply -f -`)
	await(t, n.kubectl("wait --for condition=Ready pod/weir-server-s1-0"))
	n.requireMembers(t, "s1")
	sh(t, n.kubectl("get configmap weir-servers -o jsonpath='{.data.founders}' | grep s1"))

	// First the volume is emptied under the pod, so that only the server's container restarts.
	server := processWith(t, "HOSTNAME=weir-server-s1-0")
	await(t, fmt.Sprintf("test -s /proc/%d/root/tmp/cluster", server))
	sh(t, fmt.Sprintf("kill -STOP %d; rm -r /proc/%[1]d/root/var/lib/weir/server; kill -KILL %[1]d", server))
	await(t, n.kubectl("logs -c weir weir-server-s1-0 | grep DATA_DIR_LOST"))

	n.deleteVolume(t, "s1")
	n.awaitLostVolume(t, "s1")
}

func TestAnUpgradeRepairsTheFounderOfRelease040(t *testing.T) {
	requireNode(t)
	const n namespace = "old"
	n.deleteAfter(t)
	const oldChart = ` weir "$WORK/weir-0.4.0.tgz" -n old `
	sh(t, "helm install"+oldChart+"--create-namespace --set 'image=registry.example.com/weir:0.4.0,servers={s1}'")
	sh(t, "helm upgrade"+oldChart+"--reuse-values --set 'servers={s1,s2,s3}'")
	fails(t, n.upgrade("servers={s1,s2,s3}"), "unknown flag --chart-revision")
	sh(t, n.upgrade("servers={s1,s2,s3}")+" --set image=$IMAGE")

	sh(t, n.kubectl(`get configmap weir-servers -o jsonpath='{.data.s1\.yaml}' | grep '^join:'`))
	n.deleteVolume(t, "s1")
	n.awaitLostVolume(t, "s1")
	sh(t, n.upgrade("servers={s2,s3,s4}")+" --set image=$IMAGE")
	n.requireMembers(t, "s2", "s3", "s4")

	sh(t, n.kubectl("wait --for condition=Complete job -l app.kubernetes.io/component=verify"))
	sh(t, n.upgrade("server.args={--log-level=debug}")+" --no-hooks")
	await(t, n.kubectl("logs -l app.kubernetes.io/component=verify | grep CHART_HOOKS_SKIPPED"))
}
