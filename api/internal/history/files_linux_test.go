package history

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
)

type impatientTimers struct{ clock.SystemTimers }

func (t impatientTimers) NewTimer(time.Duration) clock.Timer {
	return t.SystemTimers.NewTimer(time.Millisecond)
}

func TestAHungFileBlocksNeitherQueriesNorShutdown(t *testing.T) {
	r := newRig(t)
	r.loaded, r.host.Timers, r.diskLow = make(chan struct{}), impatientTimers{}, true
	path := filepath.Join(r.dir, eventStream.file())
	require.NoError(t, syscall.Mkfifo(path, 0o600)) // opening it blocks until there is a writer
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.Run(ctx)
	}()
	require.Len(t, r.events(), 3)
	cancel()
	<-done
	require.NoError(t, os.WriteFile(path, nil, 0o600))
}
