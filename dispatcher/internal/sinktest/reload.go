package sinktest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/schema"
)

// reload returns the step of a transaction that only truncates table t and fills it again.
func reload(definition *schema.Table) schema.Step {
	return schema.Step{From: public("t").Ref(), To: public("t").Ref(), Truncate: true, Reload: &schema.Reload{Table: definition}}
}

func reloadKeepsRows(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	w := f.Replica("t", Plain, Put(1, "old"), Put(2, "old"))
	for _, row := range []dispatcher.Change{Put(3, "superseded"), Put(2, "new")} {
		f.Migrate(reload(new(Define(Plain))))
		require.True(t, Gaps(t, w)[0].Staging.Filled, "there is nothing to copy")
		require.NoError(t, f.stream(w, row))
		require.Equal(t, "1|old; 2|old", p.rows(t, "t", "id", "v"))
	}
	ready, err := stagerOf(t, w).ReadyToSwap(t.Context())
	require.NoError(t, err)
	require.Equal(t, []dispatcher.TableName{public("t")}, ready)
	f.Migrate(Step("t", "t", Plain))
	require.Equal(t, Complete, State(t, w))
	require.Equal(t, "2|new", p.rows(t, "t", "id", "v"))
}

func reloadFallsBackToACopy(t *testing.T, p *Fixture) {
	f := NewStaging(t, p)
	w := f.Replica("t", Plain, Put(1, "old"))
	const wider = Plain + "; n bigint"
	altering := Step("t", "t", wider, AddColumn("n", "bigint", ""))
	altering.Truncate, altering.Reload = true, &schema.Reload{Table: &altering.Table}
	for _, c := range []struct {
		step schema.Step
		want string
	}{{altering, Copying}, {reload(&altering.Table), dispatcher.ReasonCopyNeeded}, {reload(nil), dispatcher.ReasonCopyNeeded}} {
		f.Migrate(c.step)
		require.Equal(t, c.want, State(t, w))
		require.Equal(t, "1|old", p.rows(t, "t", "id", "v"))
	}
	f.Migrate(Recopy("t", wider, schema.CopyOwn))
	f.Fill(w, wider, Put(5, "copied"))

	// The reload takes over the swap that has to add the column.
	f.Migrate(reload(&altering.Table))
	require.True(t, Gaps(t, w)[0].Staging.Filled)
	require.NoError(t, f.stream(w, Rows([]string{"id bigint 6", "v text new", "n bigint 7"})...))
	f.Migrate(Step("t", "t", wider))
	require.Equal(t, "6|new|7", p.rows(t, "t", "id", "v", "n"))
}
