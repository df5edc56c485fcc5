package identity

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestALimitedCertificateIsNeverTakenForAFullOne(t *testing.T) {
	now := time.Now()
	ca, err := CreateAuthority(t.TempDir(), now)
	require.NoError(t, err)
	verify := func(names ...string) (verified, error) {
		cert, _, err := generate(&x509.Certificate{DNSNames: names, NotAfter: now.Add(time.Hour)}, ca)
		require.NoError(t, err)
		return (&trust{pool: poolOf(ca.bundle)}).verify([]*x509.Certificate{cert}, now)
	}
	for _, role := range []Role{GroupOperator, GroupReader} {
		id := Identity{Name: "ann.operator", Role: role, Groups: NewGroups("server", "operator")}
		got, err := verify(id.dnsNames()...)
		require.NoError(t, err)
		require.Equal(t, id, got.id)
		for _, name := range id.dnsNames() {
			require.NotRegexp(t, `\.(server|agent|operator|reader|worker)\.weir$`, name, "release 0.4.0 would accept it")
		}
	}
	for _, names := range [][]string{
		{"ann.group-operator.weir"},
		{"ann.operator.weir", "a.group.weir"},
		{"ann.group-operator.weir", "ann.operator.weir", "a.group.weir"},
		{"ann.group-operator.weir", "a,b.group.weir"},
		{"ann.group-operator.weir", "*.group.weir"},
	} {
		_, err := verify(names...)
		require.ErrorContains(t, err, ReasonWrongName, "%v", names)
	}
}
