//go:build full

package mysql

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/jepsen/database"
)

// toleratesTriggers lets a test use a trigger, which is the only way to make a row sleep.
type toleratesTriggers struct{ replica.Tables }

func (toleratesTriggers) SideEffect(context.Context, sqltoken.Tx, string) (object, remedy string, err error) {
	return "", "", sql.ErrNoRows
}

// Only MariaDB has a timeout for writes.
func TestASlowTableGetsSmallerStatements(t *testing.T) {
	p := fixtureOf(t, database.New(t, database.MariaDB))
	p.New = func(sinktest.Hooks) (dispatcher.Sink, error) {
		return replica.NewSink(Config{Lease: time.Second}, func(uri string) (*replica.Server, error) {
			server, err := resolve(uri)
			if err == nil {
				server.Database.Tables = toleratesTriggers{server.Database.Tables}
			}
			return server, err
		})
	}
	sinktest.SlowTable(t, p, 8, "CREATE TRIGGER slow BEFORE INSERT ON t FOR EACH ROW "+
		"SET @slept = SLEEP(CASE NEW.v WHEN 'slow' THEN 0.16 WHEN 'stuck' THEN 60 ELSE 0 END)")
}
