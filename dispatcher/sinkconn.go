package dispatcher

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
)

// sinkConn is a worker's connection to its sink. It makes each call under the lease and the token of the latest claim (call.go), and
// closes the writer in a way that leaves no write in flight.
type sinkConn struct {
	*assignment
	margin          time.Duration // maximum write time of an unfenced sink; 0 for a fenced one
	resumesBarriers bool          // see SinkProperties.ResumesBarriers

	replica ReplicaWriter // the writer, if it is one

	claimed      uint64         // number of the latest claim
	opening      uint64         // the gate's opening at that claim (see call.go); 0 forces a new claim
	failures     int            // consecutive sink errors
	inDoubtSince *clock.Reading // return time of a call to an unfenced sink that may still take effect

	// The goroutine that supervises a stop uses the remaining fields too.
	writesDisabled atomic.Bool   // once set, every lease check of the sink fails
	closed         chan struct{} // closed when closeWriter has finished

	writerMu sync.Mutex
	writer   SpanWriter
	closing  bool // setWriter closes any writer that arrives from now on
	closeErr error
}

func newSinkConn(a *assignment) *sinkConn {
	k := &sinkConn{assignment: a, closed: make(chan struct{})}
	if !a.work.SinkFenced {
		k.margin = time.Duration(a.work.SinkMaxWriteMS) * time.Millisecond
	}
	return k
}

// checkProperties verifies that the sink is at least as safe as the changefeed records. The servers rely on that record to
// decide how long to wait before they reassign a span, but each node has its own implementation of the sink.
func (k *sinkConn) checkProperties(p SinkProperties) *exitStatus {
	if p.Fenced {
		return nil
	}
	const sameBuild = "use the same build everywhere, or recreate the changefeed"
	if k.work.SinkFenced {
		return failed(ReasonNotFenced,
			advice.Sayf("the changefeed records that sink %s checks tokens, and on this node it does not", k.work.Sink).Next(sameBuild))
	}
	if p.MaxWriteMS > k.work.SinkMaxWriteMS {
		return failed(ReasonWriteTime, advice.Sayf("the changefeed records that a write to sink %s takes at most %d ms, and on this "+
			"node it may take %d ms", k.work.Sink, k.work.SinkMaxWriteMS, p.MaxWriteMS).Next(sameBuild))
	}
	if err := k.inc.Timing.CheckWriteTime(k.margin); err != nil {
		return failed(ReasonWriteTime, advice.Of(err))
	}
	return nil
}

func (k *sinkConn) hasWriter() bool {
	k.writerMu.Lock()
	defer k.writerMu.Unlock()
	return k.writer != nil
}

func (k *sinkConn) overdueMessage(since string) string {
	return fmt.Sprintf("CLOSE_OVERDUE: the sink %s of dispatcher %d under epoch %v has not returned %v after %s; only exiting "+
		"the process stops it", k.work.Sink, k.pair.Dispatcher, k.pair.Epoch, k.node.cfg.Limits.CloseBound, since)
}

// setWriter installs the writer. A sink's Open may return after the worker has been told to close. setWriter then closes the
// writer unused, because nothing else would, and returns false.
func (k *sinkConn) setWriter(sw SpanWriter) bool {
	k.writerMu.Lock()
	late := k.closing
	if !late {
		k.writer = sw
	}
	k.writerMu.Unlock()
	if late {
		err := sw.Close()
		k.writerMu.Lock()
		k.closeErr = err
		k.writerMu.Unlock()
	}
	return !late
}

// closeWriter closes the writer once. Every caller blocks until Close has returned.
func (k *sinkConn) closeWriter() {
	k.writerMu.Lock()
	first, sw := !k.closing, k.writer
	k.closing = true
	k.writerMu.Unlock()
	if !first {
		<-k.closed
		return
	}
	if sw != nil {
		err := sw.Close()
		k.writerMu.Lock()
		k.closeErr = err
		k.writerMu.Unlock()
	}
	close(k.closed)
}

// quiesce waits until no write to an unfenced sink can still take effect. If Close has failed, the sink may still be executing
// a write, so the wait counts from now.
func (k *sinkConn) quiesce(end *exitStatus) {
	k.writerMu.Lock()
	err := k.closeErr
	k.writerMu.Unlock()
	if err != nil {
		k.log.Warn("closing the sink", "error", err)
		if end.parts.Summary == "" {
			end.parts = advice.Sayf("closing the sink: %v", err)
		}
		if k.margin > 0 {
			now := k.node.cfg.Clock.Now()
			k.inDoubtSince = &now
		}
	}
	_ = k.awaitEffect(context.Background())
}

// awaitEffect waits for a call to an unfenced sink whose outcome is unknown. Such a call can take effect until the sink's
// maximum write time after it has returned, and would then overwrite later writes. The wait is lengthened by the clock's drift.
func (k *sinkConn) awaitEffect(ctx context.Context) error {
	if k.inDoubtSince == nil {
		return nil
	}
	cfg := &k.node.cfg
	whole := clock.ScaleUp(k.margin, clock.Million+clock.ClassOf(cfg.Clock).Drift(), clock.Million)
	for {
		left := whole - clock.MinElapsed(*k.inDoubtSince, cfg.Clock.Now())
		if left <= 0 {
			k.inDoubtSince = nil
			return nil
		}
		if err := clock.Sleep(ctx, cfg.Timers, left); err != nil {
			return err
		}
	}
}
