//go:build nightly

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/identity"
)

const gitops namespace = "gitops"

// TestRenderedManifests applies the output of `helm template` to a restricted namespace, with the certificates of an external CA.
func TestRenderedManifests(t *testing.T) {
	requireNode(t)
	gitops.deleteAfter(t)
	t.Setenv("NAMESPACE", string(gitops))
	t.Setenv("VALUES", filepath.Join(t.TempDir(), "values.yaml"))
	apply := readGuides(t, "docs/operate/kubernetes.md")["GitOps"][0]
	sh(t, "kubectl apply -f jepsen/internal/kubernetes/testdata/restricted.yaml")
	oldCA, newCA := createCA(t), createCA(t)
	trust(t, oldCA)
	issue(t, oldCA, identity.Server, "s1", "s2", "s3", "s4")
	issue(t, oldCA, identity.Operator, "admin")

	const servers = "get pods -l app.kubernetes.io/component=server -o jsonpath="
	for _, level := range []string{"info", "debug", "info"} { // the last is a revert, whose Jobs have run before
		writeValues(t, "s1, s2, s3", level)
		sh(t, apply)
		require.Equal(t, 3, strings.Count(sh(t, gitops.kubectl(servers+"'{..args}'")), "--log-level="+level))
	}
	pods := sh(t, gitops.kubectl(servers+"'{.items[*].metadata.uid}'"))
	sh(t, apply)
	require.Equal(t, pods, sh(t, gitops.kubectl(servers+"'{.items[*].metadata.uid}'")), "the same values must restart nothing")
	require.Equal(t, "1000680000", sh(t, gitops.kubectl(`get pods -o jsonpath='{..runAsUser}' | tr ' ' '\n' | sort -u`)))

	// These Jobs start only after their values have been reverted, without the guide's deletion.
	const render = `helm template weir deploy/helm/weir -n "$NAMESPACE" --values "$VALUES"`
	sh(t, render+" --set 'servers={s1},server.nodeSelector.pool=late' | kubectl apply -f -")
	sh(t, render+" | kubectl apply -f - && kubectl label nodes --all pool=late")
	await(t, gitops.kubectl("logs -l app.kubernetes.io/component=hook | grep CHART_SUPERSEDED"))
	sh(t, apply)
	gitops.requireMembers(t, "s1", "s2", "s3")

	trust(t, oldCA, newCA)
	time.Sleep(kubeletDelay)
	issue(t, newCA, identity.Server, "s1", "s2", "s3", "s4")
	writeValues(t, "s1, s2, s4", "info")
	sh(t, apply) // the administrator still has a certificate of the old CA
	issue(t, newCA, identity.Operator, "admin")
	time.Sleep(kubeletDelay)
	trust(t, newCA)
	time.Sleep(kubeletDelay)
	gitops.requireMembers(t, "s1", "s2", "s4")
}

func writeValues(t *testing.T, servers, logLevel string) {
	const values = `
image: %s
servers: [%s]
userId: assigned
server: {args: [--log-level=%s], resources: {limits: {cpu: 1, memory: 512Mi}}}
tls: {source: secrets, trustBundle: {configMap: trusted, key: roots.pem}}
networkPolicy: {enabled: true, clients: [{podSelector: {}}]}
`
	require.NoError(t, os.WriteFile(os.Getenv("VALUES"), fmt.Appendf(nil, values, os.Getenv("IMAGE"), servers, logLevel), 0o600))
}

func createCA(t *testing.T) (dir string) {
	dir = t.TempDir()
	_, err := identity.CreateAuthority(dir, time.Now())
	require.NoError(t, err)
	return dir
}

const orReplace = " --dry-run=client -o yaml | kubectl apply -f -"

func trust(t *testing.T, dirs ...string) {
	sh(t, gitops.kubectl("create configmap trusted --from-file roots.pem=<(cat "+strings.Join(dirs, "/ca.crt ")+"/ca.crt)"+orReplace))
}

// issue writes Secrets without ca.crt, so that only the bundle can verify them.
func issue(t *testing.T, dir string, role identity.Role, names ...string) {
	authority, err := identity.LoadAuthority(dir)
	require.NoError(t, err)
	for _, name := range names {
		id := identity.Identity{Name: name, Role: role}
		require.NoError(t, authority.Issue(dir, time.Now(), 24*time.Hour, false, id))
		files := id.FilesIn(dir)
		sh(t, gitops.kubectl(fmt.Sprintf("create secret tls weir-%s-%s --cert %s --key %s", role, name, files.Cert, files.Key)+orReplace))
	}
}
