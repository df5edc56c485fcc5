package serve

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// writes records each call of Write.
type writes chan string

func (w writes) Write(p []byte) (int, error) {
	w <- string(p)
	return len(p), nil
}

func TestBurstOfRecordsTakesFewWrites(t *testing.T) {
	const records = 1000
	out := make(writes, records)
	w := &burstWriter{out: out, delay: time.Hour}
	var want, got strings.Builder
	for i := range records {
		record := fmt.Sprintf("%99d\n", i)
		want.WriteString(record)
		_, err := w.Write([]byte(record))
		require.NoError(t, err)
		require.NotEmpty(t, out, "the first record is not buffered")
	}
	w.flush()
	close(out)

	require.Len(t, out, 1+4, "the first record, and 99,900 bytes in buffers of 32 KiB")
	for write := range out {
		require.True(t, strings.HasSuffix(write, "\n"), "a record was split")
		got.WriteString(write)
	}
	require.Equal(t, want.String(), got.String())
}

func TestLastRecordOfABurstIsWrittenWithoutAFlush(t *testing.T) {
	out := make(writes, 2)
	w := &burstWriter{out: out, delay: 10 * time.Millisecond}
	for burst := range 3 {
		_, _ = fmt.Fprintln(w, "first", burst)
		_, _ = fmt.Fprintln(w, "last", burst)
		require.Eventually(t, func() bool { return len(out) == 2 }, time.Minute, time.Millisecond)
		require.Equal(t, fmt.Sprintf("first %d\nlast %[1]d\n", burst), <-out+<-out)
	}
}
