package server_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

// conflictingBackend has seen every peer with the data of another cluster.
type conflictingBackend struct{ server.Backend }

func (conflictingBackend) DirectoryConflict(fsm.ServerID) (reason, detail string) {
	return "SERVER_IN_OTHER_CLUSTER", "it has the data of cluster old"
}

func TestConcernsDoNotAdviseReplacingAServerThatHasAnotherClustersData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.New(t, 3, func(c *server.Config) { c.Backend = conflictingBackend{c.Backend} })
		c.Down("s3", true)
		resp, err := weirv1.NewOverviewClient(c.Conn("s1")).ListConcerns(t.Context(), &weirv1.ListConcernsRequest{})
		require.NoError(t, err)
		require.Len(t, resp.GetConcerns(), 1, "a member that works has no conflict, whoever has used its id")
		concern := resp.GetConcerns()[0]
		require.Equal(t, "SERVER_IN_OTHER_CLUSTER", concern.GetReason())
		require.Equal(t, "s3", concern.GetServer())
		require.Contains(t, concern.GetNextStep(), "Delete no data directory")
		require.NotContains(t, concern.GetNextStep(), "replace")
	})
}
