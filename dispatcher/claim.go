package dispatcher

import (
	"context"
	"fmt"
	"time"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/node/noderuntime"
)

// claimer claims the span at the sink, and makes the batch and the source continue from the position that the sink really has.
type claimer struct {
	*assignment
	sink   *sinkConn
	copy   *spanCopy
	batch  *batcher
	loss   *lossWatch
	source *sourceConn
}

// claim waits for the gate, writes the next fencing token over the span, and resumes from the position that the sink
// returns.
func (m *claimer) claim(hard, soft context.Context) *exitStatus {
	for {
		if _, err := m.inc.Gate.WaitOpen(soft); err != nil {
			return stopped()
		}
		if err := m.sink.awaitEffect(soft); err != nil {
			return stopped()
		}
		token := m.sink.nextToken()
		var resumed Resumed
		c := m.sink.call(hard, SinkCall{Kind: CallClaim}, func(ctx context.Context, a *attempt) error {
			var err error
			resumed, err = m.loss.claim(ctx, token, a.allow)
			a.setResume(resumed.Position)
			return err
		})
		if c.result == resultDone {
			return m.resumeAt(soft, resumed)
		}
		if end := m.sink.handleFailure(soft, CallClaim, c); end != nil {
			return end
		}
	}
}

// resumeAt continues from the sink's resume position, dropping pending transactions that the sink already has.
func (m *claimer) resumeAt(soft context.Context, resumed Resumed) *exitStatus {
	resume := resumed.Position
	m.batch.sinkPos, m.loss.identified = resume, resumed.Identified
	if resumed.Lost {
		return m.replayFrom(soft, resume)
	}
	if len(m.batch.pending) > 0 && m.batch.last().Copied && m.copy.resumes() {
		// The pages of a copy all have the same position, so only the sink's gaps show whether it has this one.
		return m.source.reopen(soft)
	}
	at := m.batch.dropWritten()
	m.updateStatus(func(s *WorkerStatus) { s.Position, s.Positioned = at, true })
	return nil
}

// replayFrom continues from the position of a sink that has lost writes.
func (m *claimer) replayFrom(soft context.Context, resume fsm.Position) *exitStatus {
	m.log.Warn("the sink has lost writes; rereading the source", "sink has", resume.String(), "written", m.Position().String())
	m.updateStatus(func(s *WorkerStatus) {
		s.Positioned = true
		if resume.Less(s.Position) {
			s.Position = resume
		}
	})
	if m.loss.replaying() {
		cause := fmt.Sprintf("the sink has gone back from position %v to %v, as after a failover or a restore", m.loss.reached, resume)
		m.activity.suspect(m.node.elapsed(), ReasonSinkWentBack, advice.With(cause, "Wait: the lost changes are being written again."))
	}
	if m.batch.prefetch == nil { // the worker is starting
		return nil
	}
	return m.source.reopen(soft)
}

// probeIfIdle checks the sink unless a write has done so recently.
func (m *claimer) probeIfIdle(hard, soft context.Context) *exitStatus {
	m.loss.timer.Reset(probeEvery)
	wrote := m.loss.wrote
	m.loss.wrote = false
	if wrote || m.yieldsToStarts() {
		return nil
	}
	return m.probe(hard, soft)
}

// probe checks the sink. After any error it claims again, which finds out what the sink has and may reopen the source.
func (m *claimer) probe(hard, soft context.Context) *exitStatus {
	n := m.node
	m.activity.write(n.elapsed(), n.cfg.Wall(), nil)
	identified, err := m.sink.replica.Probe(soft)
	switch {
	case soft.Err() != nil:
		return stopped()
	case err == nil:
		m.loss.identified = identified
		m.sink.failures = 0
		m.clearLastError()
	default:
		if end := m.sink.backOff(soft, CallClaim, fmt.Errorf("check the sink: %w", err)); end != nil {
			return end
		}
		if end := m.claim(hard, soft); end != nil {
			return end
		}
	}
	m.activity.done(n.elapsed())
	return nil
}

// awaitIdentity keeps a new span from writing until the trigger has claimed in the same sink. One URI can name different
// databases on different hosts, and two agents would otherwise each fill their own SQLite file.
//
// The worker has been reported as running before this wait. The scheduler limits concurrent starts and may place the trigger
// last, so spans that waited while starting could keep the trigger from ever starting.
func (m *claimer) awaitIdentity(hard, soft context.Context) *exitStatus {
	n := m.node
	began := n.elapsed()
	for attempt := 1; m.sink.replica != nil && !m.loss.identified; attempt++ {
		delay := noderuntime.Backoff(m.pair.Epoch.String(), attempt, 5*time.Millisecond, time.Second)
		if clock.Sleep(soft, n.cfg.Timers, delay) != nil {
			return stopped()
		}
		if end := m.probe(hard, soft); end != nil {
			return end
		}
		if n.elapsed()-began >= stallAfter {
			m.activity.suspect(n.elapsed(), ReasonSinkReplaced, advice.With(
				"the sink that node "+string(n.cfg.Node)+" sees has no record of the changefeed, which the trigger dispatcher writes when it starts",
				"If the trigger is running, give every agent the same sink: a SQLite file must be on one host."))
		}
	}
	return nil
}

// ensureClaim returns once the worker has a claim under the gate's current opening. A claim may show that the sink has lost
// writes. The worker then reopens the source at an earlier position, and m.batch.barrier is nil afterwards.
func (m *claimer) ensureClaim(hard, soft context.Context) *exitStatus {
	for soft.Err() == nil && m.batch.barrier != nil {
		if m.sink.hasClaim() {
			if m.sink.awaitEffect(soft) == nil {
				return nil
			}
			break
		}
		if end := m.claim(hard, soft); end != nil {
			return end
		}
	}
	if soft.Err() != nil {
		return stopped()
	}
	return nil
}
