package serve

import (
	"io"
	"sync"
	"time"
)

// burstBytes bounds the buffer. A slow reader of the log then slows the writers down, as it does without a buffer.
const burstBytes = 32 << 10

// burstWriter writes an isolated log record immediately, and combines the records that follow it within delay into one
// write. Unlike bufio.Writer it never splits a record, so other loggers can share the output. Like hclog, it ignores write errors.
type burstWriter struct {
	out   io.Writer
	delay time.Duration // also bounds what a crash loses

	mu      sync.Mutex // guards out and the fields below
	buffer  []byte
	inBurst bool
}

// Write implements io.Writer. Each call must hold whole records.
func (w *burstWriter) Write(record []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buffer = append(w.buffer, record...)
	if !w.inBurst || len(w.buffer) >= burstBytes {
		w.writeBuffer()
	}
	if !w.inBurst {
		w.inBurst = true
		time.AfterFunc(w.delay, w.flush)
	}
	return len(record), nil
}

// flush writes the buffered records and ends the burst.
func (w *burstWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inBurst = false
	w.writeBuffer()
}

func (w *burstWriter) writeBuffer() {
	if len(w.buffer) > 0 {
		_, _ = w.out.Write(w.buffer)
		w.buffer = w.buffer[:0]
	}
}
