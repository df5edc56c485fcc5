package replica

import (
	"context"
	"fmt"
	"sync"

	"github.com/weir-project/weir/fence/sqltoken"
)

// callRunner runs a writer's calls one at a time, in a way that lets Close interrupt them.
type callRunner struct {
	*fencedTable
	running sync.WaitGroup // tracks the call in flight

	mu     sync.Mutex
	closed bool
	cancel context.CancelFunc // cancels the call in flight
}

// begin registers a call so that Close can cancel it. The caller must call end afterwards.
func (k *callRunner) begin(ctx context.Context) (call context.Context, end func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return nil, nil, ErrClosed
	}
	call, cancel := context.WithCancel(ctx)
	k.cancel = cancel
	k.running.Add(1)
	returned := k.interruptIfCancelled(call)
	return call, func() {
		returned()
		cancel()
		k.running.Done()
	}, nil
}

// interruptIfCancelled bounds the time that a call takes after its cancellation. COMMIT and ROLLBACK ignore their context, so
// they would wait for an unresponsive server indefinitely, and an agent exits if a call outlasts its lease for too long.
func (k *callRunner) interruptIfCancelled(call context.Context) (returned func()) {
	if k.cfg.Interrupt == nil {
		return func() {}
	}
	done, interrupted := make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(call, func() {
		defer close(interrupted)
		k.cfg.Interrupt(done)
	})
	return func() {
		close(done)
		if !stop() {
			<-interrupted // it must not hit the next call
		}
	}
}

// acquire blocks until the call may start.
func (k *callRunner) acquire(ctx context.Context) (release func(), err error) {
	if k.cfg.Acquire == nil {
		return func() {}, nil
	}
	return k.cfg.Acquire(ctx)
}

func (k *callRunner) close() error {
	k.mu.Lock()
	if k.closed {
		k.mu.Unlock()
		return ErrClosed
	}
	k.closed = true
	if k.cancel != nil {
		k.cancel()
	}
	k.mu.Unlock()
	k.running.Wait()
	return k.cfg.Release()
}

// call runs one write operation and reports it to OnWrite.
func (k *callRunner) call(ctx context.Context, event *WriteEvent, run func(context.Context) error) error {
	call, end, err := k.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	release, err := k.acquire(call)
	if err == nil {
		err = run(call)
		release()
	}
	if err != nil {
		err = k.translateError(call, err)
	}
	if k.cfg.OnWrite != nil {
		event.Table, event.Span = k.cfg.Spec.Table, k.cfg.Spec.Span
		event.Token, event.Err = fromToken(k.guard.Token()), err
		k.cfg.OnWrite(*event)
	}
	return err
}

// read runs queries outside a transaction.
func (k *callRunner) read(ctx context.Context, run func(context.Context, sqltoken.Tx) error) error {
	call, end, err := k.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	release, err := k.acquire(call)
	if err != nil {
		return err
	}
	defer release()
	conn, err := k.cfg.Connector.Conn(call)
	if err != nil {
		return k.translateError(call, fmt.Errorf("connect: %w", err))
	}
	err = run(call, conn)
	_ = conn.Close() // nothing was written
	if err != nil {
		return k.translateError(call, err)
	}
	return nil
}
