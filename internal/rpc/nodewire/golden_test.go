package nodewire

import (
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/internal/testing/testflag"
)

// TestGoldenMessages pins the encoding of every session message. Nodes and servers of different versions interoperate, so
// field numbers and meanings must not change.
func TestGoldenMessages(t *testing.T) {
	var out strings.Builder
	line := func(name string, m proto.Message, err error) {
		require.NoError(t, err, name)
		raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
		require.NoError(t, err, name)
		fmt.Fprintf(&out, "%s: %s\n", name, hex.EncodeToString(raw))
	}
	fromNode, fromLeader := fromNodeMessages(), fromLeaderMessages()
	for _, name := range slices.Sorted(maps.Keys(fromNode)) {
		m, err := FromNode(fromNode[name])
		line("node "+name, m, err)
	}
	for _, name := range slices.Sorted(maps.Keys(fromLeader)) {
		m, err := FromLeader(fromLeader[name])
		line("leader "+name, m, err)
	}
	file := filepath.Join("testdata", "messages.txt")
	if testflag.Update() {
		require.NoError(t, os.MkdirAll("testdata", 0o750))
		require.NoError(t, os.WriteFile(file, []byte(out.String()), 0o600))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), out.String(), "messages of sessions have changed")
}
