package main

// callgrind sends client requests to Callgrind, so that only the code between toggles is counted. The requests are no-ops
// outside Valgrind and on architectures other than amd64.
type callgrind struct{}

// The requests of valgrind.h and callgrind.h.
const (
	runningOnValgrind = 0x1001

	callgrindBase        = 'C'<<24 | 'T'<<16
	callgrindToggle      = callgrindBase + 2
	callgrindStartInstrs = callgrindBase + 4
	callgrindStopInstrs  = callgrindBase + 5
)

func (callgrind) send(request uint64) uint64 { return clientRequest(&[6]uint64{request}) }

// present reports whether the process runs under Valgrind.
func (c callgrind) present() bool { return c.send(runningOnValgrind) != 0 }

// start and stop switch instrumentation, which slows the code down several times.
func (c callgrind) start() { c.send(callgrindStartInstrs) }
func (c callgrind) stop()  { c.send(callgrindStopInstrs) }

// toggle begins or ends counting on this thread.
func (c callgrind) toggle() { c.send(callgrindToggle) }
