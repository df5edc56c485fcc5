//go:build full

package postgres

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

const (
	createTrigger = `CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.v = 'x'; RETURN NEW; END $$;
		CREATE TRIGGER touch BEFORE INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION touch();`
	dropTrigger = "DROP FUNCTION touch CASCADE"
	createRule  = "CREATE RULE keep AS ON DELETE TO t DO INSTEAD NOTHING;"
)

func TestTriggersAndRulesDoNotFire(t *testing.T) {
	p := newFixture(t)
	w := sinktest.NewFeed(t, p, "shop").Table("t")
	sinktest.Write(t, w, 1, sinktest.Put(1, "a"))
	p.Query(t, createTrigger+createRule+"CREATE RULE skip AS ON INSERT TO t DO INSTEAD NOTHING")
	sinktest.Write(t, w, 2, sinktest.Delete(1), sinktest.Put(2, "b"))
	require.Equal(t, []string{"2|b"}, p.Query(t, "SELECT * FROM t"))
}

func TestTriggersThatFireOnReplicasAreRejected(t *testing.T) {
	sinktest.RejectsSideEffect(t, newFixture(t), createTrigger+"ALTER TABLE t ENABLE ALWAYS TRIGGER touch",
		"ALTER TABLE t DISABLE TRIGGER touch")
	sinktest.RejectsSideEffect(t, newFixture(t), "CREATE RULE keep AS ON UPDATE TO t DO INSTEAD NOTHING", "DROP RULE keep ON t")
	p := newFixture(t)
	p.Query(t, "CREATE TABLE t (id bigint PRIMARY KEY, v text) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF t DEFAULT")
	sinktest.RejectsSideEffect(t, p, createTrigger+"ALTER TABLE part ENABLE REPLICA TRIGGER touch", dropTrigger)
}

func TestTriggersAndPoliciesOfAnUnprivilegedUserAreRejected(t *testing.T) {
	for name, statements := range map[string][2]string{
		"trigger": {createTrigger, dropTrigger},
		"rule":    {createRule, "DROP RULE keep ON t"},
		"cascade": {"CREATE TABLE child (id bigint REFERENCES t ON DELETE CASCADE)", "DROP TABLE child"},
		"policy":  {"ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY", "ALTER TABLE t NO FORCE ROW LEVEL SECURITY"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newFixture(t)
			uri, err := url.Parse(p.URI)
			require.NoError(t, err)
			user := "writer_" + uri.Path[1:] // roles are shared by all databases
			p.Query(t, "CREATE ROLE "+quote(user)+" LOGIN; GRANT ALL ON SCHEMA public TO "+quote(user))
			uri.User = url.User(user)
			p.URI = uri.String()
			sinktest.RejectsSideEffect(t, p, statements[0], statements[1])
		})
	}
}
