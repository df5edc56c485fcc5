package logging

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// output records what is written. Writes wait until resume is closed, if it is set.
type output struct {
	resume chan struct{}

	mu     sync.Mutex
	text   bytes.Buffer
	writes int
}

func (o *output) Write(p []byte) (int, error) {
	if o.resume != nil {
		<-o.resume
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writes++
	return o.text.Write(p)
}

func (o *output) lines() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.Split(strings.TrimSuffix(o.text.String(), "\n"), "\n")
}

func TestStalledOutputDropsLinesAndReportsTheGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{resume: make(chan struct{})}
		log := New(out, Text, "info")
		logger := log.Logger("server")
		logger.Info("first")
		synctest.Wait()
		const records = 600
		began := time.Now()
		for i := range records {
			logger.Info(strings.Repeat("x", 10_000), "n", i)
		}
		logger.Info("short enough to fit, but after the gap began")
		require.Zero(t, time.Since(began))
		log.Flush()
		require.Equal(t, flushTimeout, time.Since(began), "an exit does not wait for the reader")

		dropped := int(log.Dropped())
		kept := records + 1 - dropped
		require.InDelta(t, queueBytes/10_000, kept, 5)
		close(out.resume)
		log.Flush()
		logger.Info("last")
		log.Flush()
		lines := out.lines()
		require.Len(t, lines, kept+3)
		for i, line := range lines[1 : kept+1] {
			require.True(t, strings.HasSuffix(line, fmt.Sprintf(" n=%d", i)), "record %d is whole and in order", i)
		}
		require.Regexp(t, fmt.Sprintf(`\[WARN\]  log: dropped log lines .* lines=%d$`, dropped), lines[kept+1])
		require.Contains(t, lines[kept+2], "server: last")
	})
}

func TestBurstIsWrittenInOneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{}
		log := New(out, Text, "info")
		log.Print(hclog.Info, "isolated")
		synctest.Wait()
		require.Equal(t, []string{"isolated"}, out.lines(), "without a delay")
		for range 100 {
			log.Print(hclog.Info, "burst")
		}
		log.Flush()
		require.Len(t, out.lines(), 101)
		require.Equal(t, 2, out.writes)
	})
}

func TestFailedWritesCountAsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		require.NoError(t, reader.Close())
		log := New(writer, Text, "info")
		log.Print(hclog.Info, "one\ntwo")
		log.Flush()
		require.EqualValues(t, 2, log.Dropped())
	})
}

func TestLevelChangesForLoggersInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{}
		log := New(out, Text, "info")
		logger := log.Logger("server").Named("raft").With("term", 1)
		logger.Debug("hidden")
		log.SetLevel("debug")
		logger.Debug("shown")
		log.Flush()
		require.Len(t, out.lines(), 1)
		require.Contains(t, out.lines()[0], "shown")
	})
}

func TestJSONRecordsKeepUserTextAsText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "t\n\x1b[2J\u009b\u202e"
		out := &output{}
		log := New(out, JSON, "error")
		log.Logger("agent").Error("copy failed", "table", hclog.Quote(name), "error", errors.New(name))
		log.Print(hclog.Info, "weir: terminated")
		log.Flush()
		lines := out.lines()
		require.Len(t, lines, 2)
		require.Regexp(t, `^[ -~]+$`, lines[0])
		var record map[string]string
		require.NoError(t, json.Unmarshal([]byte(lines[0]), &record))
		_, err := time.Parse(time.RFC3339Nano, record["@timestamp"])
		require.NoError(t, err)
		delete(record, "@timestamp")
		require.Equal(t, map[string]string{"@level": "error", "@module": "agent", "@message": "copy failed", "table": name, "error": name}, record)
		require.Contains(t, lines[1], `"@message":"weir: terminated"`)
	})
}

func TestAnUnfilteredLoggerLosesRecordsOnlyToAStalledOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{resume: make(chan struct{})}
		log := New(out, Text, "error")
		logger, large := log.Unfiltered("audit"), strings.Repeat("x", queueBytes)
		time.AfterFunc(flushTimeout/2, func() { close(out.resume) })
		for range 4 {
			logger.Info(large)
		}
		log.Flush()
		require.Len(t, out.lines(), 4)
		require.Zero(t, log.Dropped())

		out.resume = make(chan struct{})
		began := time.Now()
		for range 6 {
			logger.Info(large)
		}
		require.Less(t, time.Since(began), 2*flushTimeout)
		require.EqualValues(t, 4, log.Dropped())
		close(out.resume)
		log.Flush()
	})
}

// A leader logs a burst after each commit, and the queue runs empty in between.
func TestBurstsReuseTheQueuesMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, record := terminal.LogWriter(New(io.Discard, Text, "info").queue), []byte("[INFO]  call: result=OK\n")
		allocations := testing.AllocsPerRun(100, func() {
			for range 100 {
				_, _ = out.Write(record)
			}
			time.Sleep(3 * batchDelay)
		})
		require.LessOrEqual(t, allocations, 4.0, "only for starting the goroutine that writes")
	})
}
