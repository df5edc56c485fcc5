// Package logging provides the log of a server, agent or supervisor process: text or JSON records, a level that can change
// at run time, and a bounded queue, so that writing a record never blocks.
package logging

import (
	"bytes"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// Format is the encoding of log records.
type Format string

// The values of --log-format.
const (
	Text Format = "text"
	JSON Format = "json"
)

// flushTimeout is how long an exiting process, or an unfiltered logger, waits for a stalled reader of the log.
const flushTimeout = time.Second

// Log is the log of one process. It is safe for concurrent use. Logger, Unfiltered, Dropped and the Flush methods accept a
// nil Log, which discards all records.
type Log struct {
	format Format
	queue  *queue
	root   hclog.Logger
}

// New returns a log that writes to out. The level is an hclog level name. Call Flush before the process exits.
func New(out io.Writer, format Format, level string) *Log {
	l := &Log{format: format}
	l.queue = &queue{out: out, notice: l.gapNotice}
	l.root = l.newLogger(l.queue, hclog.LevelFromString(level))
	return l
}

func (l *Log) newLogger(out io.Writer, level hclog.Level) hclog.Logger {
	escaping := terminal.LogWriter(out)
	if l.format == JSON {
		escaping = jsonWriter{out}
	}
	return hclog.New(&hclog.LoggerOptions{
		Output: escaping, Level: level, TimeFormat: time.RFC3339Nano, JSONFormat: l.format == JSON, JSONEscapeDisabled: true,
	})
}

func (l *Log) gapNotice(lines uint64) []byte {
	var record bytes.Buffer
	l.newLogger(&record, hclog.Warn).Named("log").Warn("dropped log lines because standard error was not read fast enough", "lines", lines)
	return record.Bytes()
}

// Logger returns the logger of a component.
func (l *Log) Logger(name string) hclog.Logger {
	if l == nil {
		return hclog.NewNullLogger()
	}
	return l.root.Named(name)
}

// Unfiltered returns a logger for records that must not be lost. It ignores the log's level, and waits for room unless the output is stalled.
func (l *Log) Unfiltered(name string) hclog.Logger {
	if l == nil {
		return hclog.NewNullLogger()
	}
	return l.newLogger(patientWriter{l.queue}, hclog.Info).Named(name)
}

// Print writes a message of the command itself, such as the reason for its exit, regardless of the log's level. In a text
// log the message is written as it is, without a prefix, so the caller must have escaped it.
func (l *Log) Print(level hclog.Level, message string) {
	if l.format == JSON {
		l.newLogger(l.queue, level).Log(level, message)
		return
	}
	_, _ = io.WriteString(l.queue, message+"\n") // the queue never fails
}

// Level returns the name of the current level.
func (l *Log) Level() string { return l.root.GetLevel().String() }

// SetLevel changes the level of all loggers, including those that are already in use.
func (l *Log) SetLevel(level string) { l.root.SetLevel(hclog.LevelFromString(level)) }

// Dropped returns the number of lines that were lost because the output was stalled or failed.
func (l *Log) Dropped() uint64 {
	if l == nil {
		return 0
	}
	return l.queue.droppedLines()
}

// Flush waits until the queued records are written, but at most for a second.
func (l *Log) Flush() { l.FlushWithin(flushTimeout) }

// FlushWithin is Flush with another timeout.
func (l *Log) FlushWithin(timeout time.Duration) {
	if l != nil {
		l.queue.flush(timeout)
	}
}

// jsonWriter escapes the control characters that encoding/json leaves in a record, which a terminal would interpret.
type jsonWriter struct{ out io.Writer }

// Write implements io.Writer.
func (w jsonWriter) Write(record []byte) (int, error) {
	if _, err := io.WriteString(w.out, terminal.EscapeJSON(string(record))); err != nil {
		return 0, err
	}
	return len(record), nil
}
