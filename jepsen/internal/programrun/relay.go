package programrun

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// relay leads the workers to the store. It listens on Unix sockets, which reach into every network namespace, so that the switch does
// not have to carry that traffic.
type relay struct {
	dir, target    string
	losesResponses atomic.Bool
	// open has the connections to the store as its keys.
	open sync.Map
}

func startRelay(ctx context.Context, target string, onClose func(func() error)) (r *relay, err error) {
	r = &relay{target: target}
	if r.dir, err = os.MkdirTemp("", "weir-sockets-"); err != nil { // the run's directory may be too long for a socket's name
		return nil, err
	}
	onClose(func() error { return os.RemoveAll(r.dir) })
	for _, name := range []string{".s.PGSQL.5432", "socket"} {
		listener, err := new(net.ListenConfig).Listen(ctx, "unix", filepath.Join(r.dir, name))
		if err != nil {
			return nil, err
		}
		onClose(listener.Close)
		go func() {
			for worker, err := listener.Accept(); err == nil; worker, err = listener.Accept() {
				go r.carry(ctx, worker)
			}
		}()
	}
	return r, nil
}

// carry has no use for errors, because the worker sees each of them as the end of its connection.
func (r *relay) carry(ctx context.Context, worker net.Conn) {
	store, err := new(net.Dialer).DialContext(ctx, "tcp", r.target)
	if err != nil {
		_ = worker.Close()
		return
	}
	r.open.Store(store, true)
	defer r.open.Delete(store)
	pump := func(to io.Writer, from io.Reader) {
		_, _ = io.Copy(to, from)
		_ = errors.Join(worker.Close(), store.Close())
	}
	go pump(store, worker)
	pump(worker, &lossyConn{Conn: store, loses: &r.losesResponses, oneIn: 300})
}

// endSessions makes the store end every session of the workers.
func (r *relay) endSessions() {
	for store := range r.open.Range {
		_ = store.(net.Conn).Close() // it may just have ended
	}
}
