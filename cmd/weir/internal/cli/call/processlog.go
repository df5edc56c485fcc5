package call

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/cmd/weir/internal/logging"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// OpenLog sends everything that a server, agent or supervisor prints on standard error through the process's log, so that
// neither a signal nor an exit waits for a stalled reader.
func (x *Call) OpenLog(format, level string) {
	// Without a handler, Go exits with SIGPIPE when the reader of standard error is gone, and systemd does not restart a
	// service after that signal. With one, the write fails and the lines count as dropped.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	x.Log = logging.New(x.Env.Stderr, logging.Format(format), level)
	x.PrintHeldNotes()
}

// Note is printLine for standard error.
func (x *Call) Note(format string, args ...any) { x.noteAt(hclog.Info, format, args...) }

// noteAt is note with the level that the message has in a JSON log.
func (x *Call) noteAt(level hclog.Level, format string, args ...any) {
	x.PrintHeldNotes()
	x.printNote(level, terminal.Sprintf(format, args...))
}

// holdNote is note for remarks about the configuration, which arise before the log's format is known.
func (x *Call) holdNote(format string, args ...any) {
	x.heldNotes = append(x.heldNotes, terminal.Sprintf(format, args...))
}

// PrintHeldNotes prints the notes that have waited for the log.
func (x *Call) PrintHeldNotes() {
	for _, line := range x.heldNotes {
		x.printNote(hclog.Warn, line)
	}
	x.heldNotes = nil
}

func (x *Call) printNote(level hclog.Level, line string) {
	if x.Log != nil {
		x.Log.Print(level, line)
		return
	}
	_, _ = fmt.Fprintln(x.Env.Stderr, line) // there is nowhere to report a failure
}
