//go:build !unix

package dev

import "os"

// This platform has no signals that pause and resume a process.
var pauseSignal, resumeSignal os.Signal
