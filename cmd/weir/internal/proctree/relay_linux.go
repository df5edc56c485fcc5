package proctree

import (
	"io"
	"os"
	"time"
)

const (
	// relayWait is how long the end of a command waits for its remaining output, and relayLinger how long that output may still flow.
	// The pipe normally closes with the tree. But its reader may be blocked, or a process outside the tree may have been given the
	// pipe, as ssh does with a shared connection. Neither may delay a handover.
	relayWait, relayLinger = 250 * time.Millisecond, time.Minute
	// pipeCapacity lets a read take all that a pipe holds, so that it never splits a line that was written in one call.
	pipeCapacity = 64 << 10
)

// relay copies a command's output from a pipe.
type relay struct {
	in, out *os.File
	done    chan struct{}
}

func startRelay(to io.Writer) (*relay, error) {
	out, in, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	r := &relay{in: in, out: out, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		defer closeAll(out)
		buffer := make([]byte, pipeCapacity)
		for {
			n, err := out.Read(buffer)
			if err != nil {
				return
			}
			_, _ = to.Write(buffer[:n]) // a closed log must not end the command with SIGPIPE
		}
	}()
	return r, nil
}

// finish is called when the tree is gone.
func (r *relay) finish() {
	closeAll(r.in)
	select {
	case <-r.done:
	case <-time.After(relayWait):
		time.AfterFunc(relayLinger, func() { closeAll(r.out) })
	}
}
