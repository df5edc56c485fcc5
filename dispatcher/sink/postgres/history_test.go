package postgres

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/sink/internal/sinktest"
)

func TestBarrierTableIsOptional(t *testing.T) {
	p := place(t)
	sinktest.BarrierTableIsOptional(t, p, func() (string, string) {
		uri, err := url.Parse(p.URI)
		require.NoError(t, err)
		user := "limited_" + uri.Path[1:] // roles are shared by all databases
		p.Query(t, "CREATE ROLE "+user+" LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT ALL ON ALL TABLES IN SCHEMA public TO "+user)
		uri.User = url.User(user)
		return uri.String(), "GRANT SELECT, INSERT ON weir_barriers TO " + user
	})
}
