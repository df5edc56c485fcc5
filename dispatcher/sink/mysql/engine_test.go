//go:build full

package mysql

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
	"github.com/weir-project/weir/jepsen/database"
)

func TestATableThatCannotRollBackIsRefused(t *testing.T) {
	for _, kind := range []database.Kind{database.MariaDB, database.MySQL} {
		t.Run(kind.String(), func(t *testing.T) {
			d := database.New(t, kind)
			sink, err := New(Config{})
			require.NoError(t, err)
			query(t, d, "CREATE TABLE t (id bigint PRIMARY KEY, v varchar(20))")
			f := sinktest.NewTracked(t, fixtureOf(t, d))
			w := f.Follow("t")
			write := func(id int) error {
				return f.Write(w, dispatcher.Batch{Changes: []dispatcher.Change{sinktest.Put(id, "v")}})
			}
			for id, engine := range []string{"MyISAM", "MEMORY"} {
				query(t, d, "ALTER TABLE t ENGINE = "+engine)
				require.ErrorContains(t, sink.CheckTables(t.Context(), d.URL(), map[dispatcher.TableName][]string{{Name: "t"}: {"id"}}, nil), engine)
				stop := sinktest.Stop(t, write(id))
				require.Equal(t, replica.ReasonSideEffect, stop.Reason)
				require.Len(t, query(t, d, "SELECT id FROM t"), id)
				query(t, d, strings.TrimPrefix(stop.NextStep, "convert it: "))
				require.NoError(t, write(id))
			}
		})
	}
}
