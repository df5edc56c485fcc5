package server_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

func TestAChangefeedThatIsBeingCreatedIsNotCalledMissing(t *testing.T) {
	withSlotFixture(t, func(t *testing.T, w *slotFixture) {
		pause := func() error {
			_, err := weirv1.NewChangefeedsClient(w.api).PauseChangefeed(t.Context(), &weirv1.PauseChangefeedRequest{Name: "shop"})
			require.Equal(t, "UNKNOWN_CHANGEFEED", client.Reason(err))
			return err
		}
		require.ErrorContains(t, pause(), "no changefeed is named shop")
		w.Log.MustApply(t, &fsm.ReserveChangefeed{
			Create: fsm.CreateChangefeed{Name: "shop", Source: sourceA, Sink: "sqlite:/sink", SinkFenced: true},
		})
		require.ErrorContains(t, pause(), "changefeed shop is still being created")
	})
}
