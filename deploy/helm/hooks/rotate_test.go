package hooks

import (
	"crypto/x509"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/identity"
)

// issuing returns a release whose chart has issued the certificates of the administrator and a server.
func (w *world) issuing() *Release {
	delete(w.stored, "w-operator-admin")
	r := w.release(Spec{
		Servers: []string{"a"}, Issues: true, ValidDays: 90,
		Certificates: []Certificate{{Role: identity.Server, Name: "a", Namespace: "ns", Secret: "w-server-a"}},
	}, true)
	require.NoError(w.t, r.Prepare(w.t.Context()))
	return r
}

func (w *world) certificates() (all []*secret) {
	for _, name := range []string{"w-operator-admin", "w-server-a"} {
		s, err := w.release(Spec{}, false).loadSecret(w.t.Context(), "ns", name)
		require.NoError(w.t, err)
		all = append(all, s)
	}
	return all
}

// A pod may use any version of its Secret from the last settling period, so all of those must accept each other.
func TestAnInterruptedRotationLocksNobodyOut(t *testing.T) {
	const settle = time.Minute
	for step, more := 1, true; more; step++ {
		more = false
		inWorld(t, strconv.Itoa(step), func(t *testing.T, w *world) {
			r := w.issuing()
			old := w.certificates()[0]
			lastSeen := map[*secret]time.Time{}
			w.beforeStep = func() { w.requireMutualTrust(lastSeen, settle) }
			more = w.interrupt(step, func() { _ = r.RotateCA(t.Context(), settle) })
			if more {
				require.NoError(t, r.RotateCA(t.Context(), settle))
			}
			for _, s := range w.certificates() {
				require.Error(t, verify(old, s.Data[caKey], x509.VerifyOptions{}), "the old CA is still trusted")
			}
		})
	}
}

func (w *world) requireMutualTrust(lastSeen map[*secret]time.Time, settle time.Duration) {
	for _, s := range w.certificates() {
		lastSeen[s] = time.Now()
		for other, seen := range lastSeen {
			if time.Since(seen) < settle {
				require.NoError(w.t, verify(s, other.Data[caKey], x509.VerifyOptions{}))
				require.NoError(w.t, verify(other, s.Data[caKey], x509.VerifyOptions{}))
			}
		}
	}
}

func TestTheTrustBundle(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.issuing()
		foreign := w.certificates()[0]
		delete(w.stored, "w-ca")
		r := w.issuing()
		r.TrustBundle = TrustBundle{ConfigMap: "trusted", Key: "roots"}
		require.Equal(t, "CHART_TRUST_INVALID", reasonOf(r.Prepare(t.Context())), "it is missing")

		w.put("trusted", map[string]string{"roots": string(foreign.Data[caKey])})
		require.NoError(t, r.Prepare(t.Context()))
		require.NoError(t, verify(foreign, w.certificates()[1].Data[caKey], x509.VerifyOptions{}), "it extends the chart's CA")

		r.Issues = false
		require.Equal(t, "CHART_TRUST_INVALID", reasonOf(r.Prepare(t.Context())), "it would replace the CA that is in use")
	})
}
