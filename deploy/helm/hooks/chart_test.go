package hooks

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/identity"
)

func TestPodsRestartOneAtATimeAndTheLeaderLast(t *testing.T) {
	old, current := pod{ready: true, outdated: true}, pod{ready: true}
	for _, c := range []struct {
		a, b                       pod
		lagging, restart, waitsFor string
	}{
		{a: old, b: old, restart: "b"},
		{a: old, b: current, restart: "a"},
		{a: current, b: current},
		{a: old, b: current, lagging: "b", waitsFor: "b"},
		{a: old, b: pod{}, waitsFor: "pod b-0"},
		{a: pod{outdated: true}, b: pod{}, waitsFor: "pod a-0"},
		{a: old, b: pod{broken: true}, waitsFor: "pod b-0"},
		{a: old, b: pod{outdated: true, broken: true}, restart: "b"},
	} {
		c.a.set, c.b.set = "a", "b"
		restart, waitsFor := nextRestart([]pod{c.a, c.b}, c.lagging, "a")
		require.Equal(t, []string{c.restart, c.waitsFor}, []string{restart, waitsFor}, "%+v", c)
	}
}

func TestACertificateIsRenewedIfItIsDueOrWrong(t *testing.T) {
	dir, id := t.TempDir(), identity.Identity{Name: "s1", Role: identity.Server}
	authority, err := identity.CreateAuthority(dir, time.Now())
	require.NoError(t, err)
	require.NoError(t, authority.Issue(dir, time.Now(), 10*time.Hour, false, id))
	s := &secret{Data: map[string][]byte{}}
	require.False(t, isCurrent(s, id, nil, time.Now()))
	require.NoError(t, filesOf(id.FilesIn(dir)).read(s))
	bundle := s.Data[caKey]

	require.True(t, isCurrent(s, id, bundle, time.Now().Add(9*time.Hour)))
	require.False(t, isCurrent(s, id, bundle, time.Now().Add(11*time.Hour)))
	require.False(t, isCurrent(s, identity.Identity{Name: "s2", Role: identity.Server}, bundle, time.Now()))
	require.False(t, isCurrent(s, id, append(bundle, '\n'), time.Now()), "the bundle has changed")
}

func TestTheChartFollowsTheRelease(t *testing.T) {
	read := func(path string) string {
		content, err := os.ReadFile("../../../" + path)
		require.NoError(t, err)
		return string(content)
	}
	require.Equal(t, read("deploy/monitoring/alerts.yaml"), read("deploy/helm/weir/alerts.yaml"), "run make generate")
	version := read("internal/base/version/VERSION")
	require.Contains(t, read("deploy/helm/weir/Chart.yaml"), "\nversion: "+version+"appVersion: "+version)
}
