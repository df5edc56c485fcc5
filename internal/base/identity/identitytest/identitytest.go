// Package identitytest issues certificates for tests.
package identitytest

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/identity"
)

// CA is a certificate authority in a temporary directory.
type CA struct {
	*identity.Authority

	tb testing.TB
}

// New creates a CA.
func New(tb testing.TB) CA {
	a, err := identity.CreateAuthority(tb.TempDir(), clock.Wall())
	require.NoError(tb, err)
	return CA{a, tb}
}

// Files issues a certificate for NAME.ROLE, or NAME.ROLE:GROUP,..., into a new directory.
func (ca CA) Files(name string, validFor time.Duration) identity.Files {
	name, groups, _ := strings.Cut(name, ":")
	id, ok := identity.Parse(name + ".weir")
	require.True(ca.tb, ok, name)
	id.Groups = identity.Groups(groups)
	dir := ca.tb.TempDir()
	require.NoError(ca.tb, ca.Issue(dir, clock.Wall(), validFor, false, id))
	return id.FilesIn(dir)
}

// Store issues and opens a certificate for NAME.ROLE.
func (ca CA) Store(name string) *identity.Store {
	s, err := identity.Open(ca.Files(name, 24*time.Hour), nil)
	require.NoError(ca.tb, err)
	ca.tb.Cleanup(s.Close)
	return s
}
