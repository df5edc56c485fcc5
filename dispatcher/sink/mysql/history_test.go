//go:build full

package mysql

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func TestBarrierTableIsOptional(t *testing.T) {
	p := newFixture(t)
	sinktest.BarrierTableIsOptional(t, p, func() (string, string) {
		uri, err := url.Parse(p.URI)
		require.NoError(t, err)
		name := "limited_" + uri.Path[1:] // users are shared by all databases
		user := name + "@'127.0.0.1'"
		p.Query(t, "CREATE USER "+user)
		for _, table := range p.Query(t, "SHOW TABLES") {
			p.Query(t, "GRANT ALL ON "+table+" TO "+user)
		}
		uri.User = url.User(name)
		return uri.String(), "GRANT SELECT, INSERT ON weir_barriers TO " + user
	})
}
