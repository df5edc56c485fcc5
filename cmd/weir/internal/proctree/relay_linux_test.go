//go:build full

package proctree

import (
	"io"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRelayWaitsNeitherForAnotherHolderNorForItsReader(t *testing.T) {
	reader, blocked := io.Pipe()
	r, err := startRelay(blocked)
	require.NoError(t, err)
	outsider, err := syscall.Dup(int(r.in.Fd()))
	require.NoError(t, err)
	_, err = r.in.WriteString("early ")
	require.NoError(t, err)
	r.finish()

	_, err = syscall.Write(outsider, []byte("late"))
	require.NoError(t, err)
	require.NoError(t, syscall.Close(outsider))
	text := make([]byte, len("early late"))
	_, err = io.ReadFull(reader, text)
	require.NoError(t, err)
	require.Equal(t, "early late", string(text))
	<-r.done
}
