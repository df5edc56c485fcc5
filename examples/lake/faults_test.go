//go:build full && nightly && unix

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// The commit relies on this: of several writes with the same condition, exactly one succeeds.
func TestConditionalWritesAreAtomic(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for round := range 30 {
		path, condition := fmt.Sprintf("race/%d.json", round/2), http.Header{"If-None-Match": {"*"}}
		if round%2 == 1 {
			etag, err := r.s3.get(t.Context(), path, new(int))
			require.NoError(t, err)
			condition = http.Header{"If-Match": {etag}}
		}
		errs := make([]error, 3) // SeaweedFS takes about a second for each further writer of one object
		var writers sync.WaitGroup
		for i := range errs {
			writers.Go(func() { errs[i] = r.s3.put(t.Context(), path, round*len(errs)+i, condition) })
		}
		writers.Wait()
		var winners []int
		for i, err := range errs {
			if err == nil {
				winners = append(winners, round*len(errs)+i)
			} else {
				require.ErrorContains(t, err, "412")
			}
		}
		var stored int
		_, err := r.s3.get(t.Context(), path, &stored)
		require.NoError(t, err)
		require.Equal(t, []int{stored}, winners, condition)
	}
}

// failure records the message with which CheckFence ends a test.
type failure struct {
	testing.TB

	message string
}

func (f *failure) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// This test replaces the script, so it must not run in parallel.
func TestAScriptThatComparesDoublesFailsTheCheck(t *testing.T) {
	r := newRig(t)
	defer func(correct string) { fenceScript = correct }(fenceScript)
	fenceScript = strings.NewReplacer(
		"token < stored", "tonumber(token) < tonumber(stored)", "token ~= stored", "tonumber(token) < tonumber(stored)",
	).Replace(fenceScript)
	f := &failure{TB: t}
	var check sync.WaitGroup
	check.Go(func() { shardstest.CheckFence(f, r.fence()) })
	check.Wait()
	require.Regexp(t, "neighbouring tokens: .*tonumber.*FormatToken", f.message)
	t.Log(f.message)
}

// behindProxy returns a lake whose requests to S3 pass through a function, which may delay, drop or forward them.
func (r *rig) behindProxy(handle func(w http.ResponseWriter, request *http.Request, s3 http.Handler)) *lake {
	target, err := url.Parse(r.s3.url)
	require.NoError(r.t, err)
	s3 := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: target.Scheme, Host: target.Host})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) { handle(w, request, s3) }))
	r.t.Cleanup(proxy.Close)
	l := *r.lake
	l.s3.url = proxy.URL + target.Path
	return &l
}

func isCommit(request *http.Request) bool {
	return request.Method == http.MethodPut && strings.HasSuffix(request.URL.Path, headPath)
}

// stageEvent produces an event in bucket 0, stages it, and returns the positions for a commit.
func (r *rig) stageEvent(token uint64) []string {
	r.produce(1)
	w := r.newWriter(shards.FormatToken(token))
	require.NoError(r.t, w.claim(r.t.Context(), []int{0}))
	require.NoError(r.t, w.step(r.t.Context()))
	position, err := w.position(r.t.Context())
	require.NoError(r.t, err)
	return []string{position}
}

// paused runs a function until its first matching request to S3. resume lets the request through, and returns the function's result.
func (r *rig) paused(matches func(*http.Request) bool, run func(*lake) error) (resume func() error) {
	reached, release, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	pause := sync.OnceFunc(func() {
		close(reached)
		select {
		case <-release:
		case <-r.t.Context().Done():
		}
	})
	l := r.behindProxy(func(w http.ResponseWriter, request *http.Request, s3 http.Handler) {
		if matches(request) {
			pause()
		}
		s3.ServeHTTP(w, request)
	})
	go func() { result <- run(l) }()
	select {
	case <-reached:
	case err := <-result:
		r.t.Fatalf("the function has ended before its pause: %v", err)
	}
	return func() error { close(release); return <-result }
}

func TestAnActionThatPausesAfterComparingTokensCannotCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for token := uint64(10); token < 30; token += 10 { // first without a head, and then with one
		positions := r.stageEvent(token)
		resume := r.paused(isCommit, func(l *lake) error { return l.commit(t.Context(), shards.FormatToken(token+1), positions) })
		require.NoError(t, r.commit(t.Context(), shards.FormatToken(token+2), r.stageEvent(token)))
		require.ErrorContains(t, resume(), "412")
		r.requireTable()
	}
}

func TestAWriterThatPausesDuringAnUploadCannotStage(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.produce(1)
	resume := r.paused(func(*http.Request) bool { return true }, func(l *lake) error {
		w := l.newWriter(shards.FormatToken(1))
		if err := w.claim(t.Context(), []int{0}); err != nil {
			return err
		}
		return w.step(t.Context())
	})
	positions := r.stageEvent(2)
	require.ErrorContains(t, resume(), "FENCED")
	require.NoError(t, r.commit(t.Context(), shards.FormatToken(3), positions))
	r.requireTable()
}

func TestACommitRefusesAGapAndTheRepairWorks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	require.NoError(t, r.commit(t.Context(), shards.FormatToken(1), r.stageEvent(1)))
	r.stageEvent(1)
	_, err := r.do(t.Context(), "DEL", key("staged", 0))
	require.NoError(t, err)
	require.ErrorContains(t, r.commit(t.Context(), shards.FormatToken(2), r.stageEvent(1)), "Valkey has lost writes")

	// The steps of README.md.
	head, _, err := r.head(t.Context())
	require.NoError(t, err)
	_, err = r.do(t.Context(), "DEL", key("staged", 0))
	require.NoError(t, err)
	_, err = r.do(t.Context(), "HSET", key("state", 0), "offset", head.Offsets[0])
	require.NoError(t, err)
	require.NoError(t, r.commit(t.Context(), shards.FormatToken(3), r.stageEvent(2)))
	r.requireTable()
}

func TestEachEventIsCommittedOnceThroughFaults(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	var isDown, losesResponses atomic.Bool
	var failed atomic.Int64
	l := r.behindProxy(func(w http.ResponseWriter, request *http.Request, s3 http.Handler) {
		switch {
		case isCommit(request) && isDown.Load():
		case isCommit(request) && losesResponses.Load():
			s3.ServeHTTP(httptest.NewRecorder(), request)
		default:
			s3.ServeHTTP(w, request)
			return
		}
		failed.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	cluster := shardstest.New(t)
	a, b := cluster.Start(l.config(), l.work), cluster.Start(l.config(), l.work)
	failCommits := func(fault *atomic.Bool) {
		fault.Store(true)
		defer fault.Store(false)
		before := failed.Load()
		r.await("two commits to fail", func() bool { return failed.Load() >= before+2 })
		r.produce(1)
		r.await("the writers to continue", func() bool {
			staged, err := r.entries(t.Context(), key("staged", 0), r.produced[0][len(r.produced[0])-1], "+")
			require.NoError(t, err)
			return len(staged) == 1
		})
	}
	for _, fault := range []func(){
		func() { cluster.Move("0", b) },
		func() { failCommits(&isDown) },
		func() { failCommits(&losesResponses) },
		func() { cluster.BeginResize("lake", 6) }, // is refused, because 6 does not divide the buckets
		func() { cluster.Resize("lake", 16) },
		func() { a.CutLease() },
		func() { a.Reconnect(); b.CutLease() },
		func() { b.Reconnect(); cluster.Resize("lake", 2) },
		func() { require.NoError(t, a.Stop()) },
	} {
		r.produce(totalBuckets)
		fault()
		r.produce(totalBuckets)
		r.requireTable()
	}
}
