package tasks

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

func TestSelectTables(t *testing.T) {
	child := func(name string) []*weirv1.TableRef { return []*weirv1.TableRef{Qualify(name)} }
	source := []*weirv1.SourceTable{
		{Schema: "public", Name: "a"},
		{Schema: "public", Name: "a*"},
		{Schema: "public", Name: "events", Partitioned: true, Reason: "TABLE_NOT_REPLICABLE"},
		{Schema: "public", Name: "events_1"},
		{Schema: "public", Name: "existing"},
		{Schema: "public", Name: "tmp"},
		{Schema: "public", Name: "weir_fence"},
		{Schema: "bad", Name: "keyless", Reason: "NO_PRIMARY_KEY"},
		{Schema: "bad", Name: "ok"},
		{Schema: "bad", Name: "unlogged", Reason: "TABLE_NOT_REPLICABLE"},
		{Schema: "tree", Name: "child"},
		{Schema: "tree", Name: "parent", Children: child("tree.child")},
		{Schema: "time", Name: "series", Children: child(chunkSchema + ".chunk")},
	}
	for _, c := range []struct{ tables, exclude, want string }{
		{"public.*", "", `^public.a, public.a\*, public.events_1$`},
		{"a*", "", `^public.a\*$`},
		{"public.* e* events_1", "a*", `^public.events_1$`},
		{"tmp", "", `^public.tmp$`},
		{"t*", "", "UNKNOWN_TABLE.*matches no table"},
		{"ex*", "", "TABLE_EXISTS"},
		{"bad.*", "", "NO_PRIMARY_KEY.*first of 2 errors.*--exclude bad.keyless"},
		{"bad.*", "bad.keyless *.unlogged", `^bad.ok$`},
		{"tree.parent", "", "TABLE_NOT_REPLICABLE.*inheritance.*tree.child"},
		{"tree.parent", "tree.child", `^tree.parent$`},
		{"tree.*", "", `^tree.child, tree.parent$`},
		{"time.series", "*.chunk", "hypertable"},
	} {
		task := &weirv1.Task{
			Source: "postgres://u@localhost/db?exclude=tmp", Validation: weirv1.Validation_VALIDATION_STRICT,
			Existing: child("existing"), Exclude: strings.Fields(c.exclude),
		}
		for name := range strings.FieldsSeq(c.tables) {
			task.Tables = append(task.Tables, &weirv1.TableSpec{Name: name})
		}
		selected, problems, err := selectTables(task, source)
		if err == nil {
			_, err = conclude(problems)
		}
		var names []string
		for _, s := range selected {
			names = append(names, s.name.String())
		}
		if err != nil {
			failure := failureOf(task, err)
			names = []string{failure.GetReason(), failure.GetDetail()}
		}
		require.Regexp(t, c.want, strings.Join(names, ", "), "%+v", c)
	}
}

func TestALongCauseDoesNotDisplaceTheNextStep(t *testing.T) {
	failure := failureOf(&weirv1.Task{}, reject("UNKNOWN_TABLE", "table t is missing").Because("%s", strings.Repeat("größe, ", 500)).Next("correct it"))
	require.Equal(t, "correct it", failure.GetParts().GetNextStep())
	require.Equal(t, "correct it", advice.Parse(fsm.RecordFailure("UNKNOWN_TABLE", failure.GetDetail()).Facts.Detail).NextStep)
}
