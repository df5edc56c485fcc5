package tasks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher"
)

func TestACustomSourceIsNotTakenForAnInvalidFile(t *testing.T) {
	for _, kind := range []weirv1.TaskKind{weirv1.TaskKind_TASK_KIND_PLAN_TABLES, weirv1.TaskKind_TASK_KIND_PREFLIGHT} {
		_, err := runCheck(t.Context(), &weirv1.Task{Kind: kind, Source: "mylog:", Tables: []*weirv1.TableSpec{{Name: "t"}}}, false)
		var stop *dispatcher.StopError
		require.ErrorAs(t, err, &stop)
		require.Equal(t, "SOURCE_NOT_BUILT_IN", stop.Reason)
		require.ErrorContains(t, err, "x:HEX")
	}
}
