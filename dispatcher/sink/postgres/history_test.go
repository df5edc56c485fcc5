//go:build full

package postgres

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
		user := "limited_" + uri.Path[1:] // roles are shared by all databases
		p.Query(t, "CREATE ROLE "+user+" LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC; GRANT ALL ON ALL TABLES IN SCHEMA public TO "+user)
		uri.User = url.User(user)
		return uri.String(), "GRANT SELECT, INSERT ON weir_barriers TO " + user
	})
}

func TestUpgradeCreatesNoTableInASinkThatIsASource(t *testing.T) {
	p := newFixture(t)
	require.NoError(t, sinktest.NewFeed(t, p, "before").Trigger.Close())
	p.Query(t, `DROP TABLE weir_barriers;
		CREATE FUNCTION log_ddl() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
		CREATE EVENT TRIGGER weir_ddl ON ddl_command_end EXECUTE FUNCTION log_ddl()`)
	sinktest.NewFeed(t, p, "after").Must(1, "create table t(id bigint primary key)")
	require.Empty(t, p.Layout(t, "weir_barriers"))
}
