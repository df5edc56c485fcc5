package cli

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/cmd/weir/internal/logging"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// openLog sends everything that a server, agent or supervisor prints on standard error through the process's log, so that
// neither a signal nor an exit waits for a stalled reader.
func (p *process) openLog(x *call) {
	// Without a handler, Go exits with SIGPIPE when the reader of standard error is gone, and systemd does not restart a
	// service after that signal. With one, the write fails and the lines count as dropped.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	x.log = logging.New(x.env.Stderr, logging.Format(p.LogFormat), p.LogLevel)
	x.printHeldNotes()
}

// note is printLine for standard error.
func (x *call) note(format string, args ...any) { x.noteAt(hclog.Info, format, args...) }

// noteAt is note with the level that the message has in a JSON log.
func (x *call) noteAt(level hclog.Level, format string, args ...any) {
	x.printHeldNotes()
	x.printNote(level, terminal.Sprintf(format, args...))
}

// holdNote is note for remarks about the configuration, which arise before the log's format is known.
func (x *call) holdNote(format string, args ...any) {
	x.heldNotes = append(x.heldNotes, terminal.Sprintf(format, args...))
}

func (x *call) printHeldNotes() {
	for _, line := range x.heldNotes {
		x.printNote(hclog.Warn, line)
	}
	x.heldNotes = nil
}

func (x *call) printNote(level hclog.Level, line string) {
	if x.log != nil {
		x.log.Print(level, line)
		return
	}
	_, _ = fmt.Fprintln(x.env.Stderr, line) // there is nowhere to report a failure
}
