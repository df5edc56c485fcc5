package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"
)

// filler is the byte with which BlockOutput fills a pipe. It does not occur in logs, and is not copied to the log file.
const filler = "\x00"

// outputPipe carries the output of one incarnation to its log file.
type outputPipe struct {
	read *os.File
	// reading is held by the copier while it reads, and by BlockOutput to keep it from reading.
	reading sync.Mutex
}

// pipeTo returns a pipe and its write end. The pipe is copied to file, which it closes once all writers have exited.
func pipeTo(file *os.File) (*outputPipe, *os.File, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	o := &outputPipe{read: read}
	go o.copyTo(file)
	return o, write, nil
}

func (o *outputPipe) copyTo(file io.WriteCloser) {
	defer file.Close()   //nolint:errcheck // the log is only a diagnostic
	defer o.read.Close() //nolint:errcheck // it was only read
	buffer := make([]byte, 64<<10)
	for {
		o.reading.Lock()
		n, err := o.read.Read(buffer)
		o.reading.Unlock()
		_, _ = file.Write(bytes.ReplaceAll(buffer[:n], []byte(filler), nil))
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// pause interrupts the copier's read, and keeps it from reading again until resume is called.
func (o *outputPipe) pause() (resume func()) {
	_ = o.read.SetReadDeadline(time.Now()) // fails only after the copier has ended
	o.reading.Lock()
	_ = o.read.SetReadDeadline(time.Time{})
	return o.reading.Unlock
}

// BlockOutput makes the process's next write to its standard output or error block until unblock is called. It returns false
// if the process does not run, or without [Config.PipeOutput]. A later incarnation is not affected.
func (p *Process) BlockOutput() (unblock func(), blocked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.child == nil || p.output == nil {
		return nil, false
	}
	resume := p.output.pause()
	if !fillPipe(fmt.Sprintf("/proc/%d/fd/2", p.child.PID())) {
		resume()
		return nil, false
	}
	return resume, true
}

// fillPipe reports whether it has filled the pipe at path. Opening the pipe anew gives a descriptor that can be non-blocking
// while the process's own still blocks.
func fillPipe(path string) bool {
	fd, err := syscall.Open(path, syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is buffered
	page := bytes.Repeat([]byte(filler), os.Getpagesize())
	for err == nil {
		_, err = syscall.Write(fd, page)
	}
	return errors.Is(err, syscall.EAGAIN)
}
