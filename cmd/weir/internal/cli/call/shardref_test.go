package call

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestADispatcherIDKeepsItsFingerprint(t *testing.T) {
	text, err := json.Marshal(DispatcherRef{id: 7})
	require.NoError(t, err)
	require.Equal(t, "7", string(text))
}
