package cluster

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

var errReset = errors.New("connection reset by peer")

// stream is one direction of a connection.
type stream struct {
	n    *Network
	link link
	// dialed is the direction in which the connection was opened.
	dialed link
	// window is the number of unread bytes at which writes block.
	window int

	mu       sync.Mutex
	changed  *sync.Cond
	inFlight []segment
	last     time.Time // when the newest segment arrives
	gone     error     // for both ends, at once
	shut     bool      // the reader has closed
	deadline time.Time // of reads

	unread        int
	ended         bool // the writer has closed
	writeDeadline time.Time
}

// segment is the data of one write. An empty segment is EOF.
type segment struct {
	at   time.Time
	data []byte
}

func newStream(n *Network, l, dialed link, window int) *stream {
	s := &stream{n: n, link: l, dialed: dialed, window: window}
	s.changed = sync.NewCond(&s.mu)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.streams[s] = struct{}{}
	return s
}

func (s *stream) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed.Broadcast()
}

func (s *stream) reset() {
	s.mu.Lock()
	if s.gone == nil {
		s.gone = errReset
	}
	s.changed.Broadcast()
	s.mu.Unlock()
	s.forget()
}

func (s *stream) forget() {
	s.n.mu.Lock()
	defer s.n.mu.Unlock()
	delete(s.n.streams, s)
}

// send queues data, or EOF if there is none.
func (s *stream) send(data []byte) error {
	at := time.Now().Add(s.n.latency(s.link))
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(data) == 0 {
		s.ended = true
	} else if err := s.awaitRoom(); err != nil {
		return err
	}
	if s.gone != nil {
		return s.gone
	}
	if s.shut {
		return nil // dropped; the writer finds out from EOF in the other direction
	}
	if at.Before(s.last) {
		at = s.last
	}
	s.last = at
	s.unread += len(data)
	s.inFlight = append(s.inFlight, segment{at: at, data: data})
	s.changed.Broadcast()
	return nil
}

// awaitRoom requires the lock.
func (s *stream) awaitRoom() error {
	for {
		switch {
		case !s.writeDeadline.IsZero() && !time.Now().Before(s.writeDeadline):
			return os.ErrDeadlineExceeded
		case s.unread < s.window || s.gone != nil || s.shut:
			return nil //nolint:nilerr // the write reports it
		case s.ended:
			return net.ErrClosed
		}
		s.changed.Wait()
	}
}

func (s *stream) receive(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		now := time.Now()
		switch {
		case s.gone != nil:
			return 0, s.gone
		case s.shut:
			return 0, net.ErrClosed
		case !s.deadline.IsZero() && !now.Before(s.deadline):
			return 0, os.ErrDeadlineExceeded
		}
		if len(s.inFlight) > 0 && !s.n.blocked(s.link) && !s.n.has(s.n.closedPorts, s.dialed) {
			p := &s.inFlight[0]
			if wait := p.at.Sub(now); wait > 0 {
				time.AfterFunc(wait, s.wake)
			} else if len(p.data) == 0 {
				return 0, io.EOF
			} else {
				n := copy(b, p.data)
				p.data = p.data[n:]
				s.unread -= n
				s.changed.Broadcast()
				if len(p.data) == 0 {
					s.inFlight = s.inFlight[1:]
				}
				return n, nil
			}
		}
		s.changed.Wait()
	}
}

// close ends the stream for its reader.
func (s *stream) close() {
	s.mu.Lock()
	s.shut = true
	s.changed.Broadcast()
	s.mu.Unlock()
	s.forget()
}

func (s *stream) setDeadline(deadline *time.Time, t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*deadline = t
	if !t.IsZero() {
		time.AfterFunc(time.Until(t), s.wake)
	}
	s.changed.Broadcast()
}

// conn is one end of a connection.
type conn struct {
	read, write *stream
	once        sync.Once
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) { return c.read.receive(b) }

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if err := c.write.send(append([]byte(nil), b...)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.once.Do(func() {
		_ = c.write.send(nil) // the other end is gone if that fails
		c.read.close()
	})
	return nil
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return hostAddr(c.read.link.to) }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return hostAddr(c.read.link.from) }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	c.read.setDeadline(&c.read.deadline, t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error {
	c.write.setDeadline(&c.write.writeDeadline, t)
	return nil
}
