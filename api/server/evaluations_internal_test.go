package server

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/leader/grouphealth"
)

// slowEvaluations takes a second for each evaluation, whose result has the view's index as its watermark.
type slowEvaluations struct {
	*evaluations

	t                 *testing.T
	views             []*fsm.View // by index
	callers           sync.WaitGroup
	started, finished []uint64
}

func newSlowEvaluations(t *testing.T) *slowEvaluations {
	s, state := &slowEvaluations{t: t}, fsm.New()
	for index := range uint64(4) {
		s.views = append(s.views, state.View())
		state.Apply(fsm.Entry{Index: index + 1, Term: 1})
	}
	s.evaluations = newEvaluations(func(ctx context.Context, view *fsm.View, _ fsm.Group) (grouphealth.Health, error) {
		s.started = append(s.started, view.Meta().Index)
		if err := clock.Sleep(ctx, clock.SystemTimers{}, time.Second); err != nil {
			return grouphealth.Health{}, err
		}
		s.finished = append(s.finished, view.Meta().Index)
		return grouphealth.Health{Watermark: view.Meta().Index}, nil
	})
	return s
}

// ask starts a caller with the view at index. It expects the result for the index want, or an error if that is 0.
func (s *slowEvaluations) ask(index, want uint64, timeout time.Duration) {
	s.callers.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
		defer cancel()
		e, err := s.await(ctx, s.views[index], fsm.Group{ID: 1})
		if want == 0 {
			assert.ErrorIs(s.t, err, context.DeadlineExceeded)
		} else if assert.NoError(s.t, err) {
			assert.Equal(s.t, want, e.health.Watermark)
		}
	})
	synctest.Wait()
}

func (s *slowEvaluations) expect(started, finished []uint64) {
	s.callers.Wait()
	synctest.Sleep(time.Minute)
	require.Equal(s.t, started, s.started)
	require.Equal(s.t, finished, s.finished)
	require.Empty(s.t, s.queues)
}

func TestSharedEvaluations(t *testing.T) {
	const patient, brief = time.Minute, time.Second / 2
	for name, test := range map[string]func(*slowEvaluations){
		"callers share one that is new enough": func(s *slowEvaluations) {
			s.ask(2, 2, patient)
			s.ask(2, 2, patient)
			s.ask(1, 2, patient)
			s.expect([]uint64{2}, []uint64{2})
		},
		"callers with later changes share the next": func(s *slowEvaluations) {
			s.ask(1, 1, patient)
			s.ask(2, 3, patient)
			s.ask(3, 3, patient)
			s.ask(2, 3, patient)
			s.expect([]uint64{1, 3}, []uint64{1, 3})
		},
		"no result is kept": func(s *slowEvaluations) {
			s.ask(1, 1, patient)
			s.callers.Wait()
			s.ask(1, 1, patient)
			s.expect([]uint64{1, 1}, []uint64{1, 1})
		},
		"one outlasts the caller that started it": func(s *slowEvaluations) {
			s.ask(1, 0, brief)
			s.ask(1, 1, patient)
			s.expect([]uint64{1}, []uint64{1})
		},
		"those without callers are dropped": func(s *slowEvaluations) {
			s.ask(1, 0, brief)
			s.ask(2, 0, brief/2)
			s.expect([]uint64{1}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(newSlowEvaluations(t)) })
		})
	}
}
