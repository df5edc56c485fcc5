package cli

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/server"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/dispatcher/coordinator"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/memlog"
	"github.com/weir-project/weir/internal/testing/memlog/backend"
	"github.com/weir-project/weir/leader"
)

// rig runs commands through the real client against a real API server. No agent runs: the test registers nodes and reports for
// them.
type rig struct {
	credentials credentials.TransportCredentials // nil without TLS

	t       *testing.T
	timeout string
	dial    func(context.Context, string) (net.Conn, error)
	propose func(context.Context, ...fsm.Proposal) ([]fsm.Verdict, error)
	view    func() *fsm.View
	// Only one of these is set.
	server *cluster.Server
	script *scriptedLog
}

// newClusterRig starts a cluster of one server, at the highest feature level. It needs a synctest bubble.
func newClusterRig(t *testing.T) *rig {
	t.Helper()
	c := cluster.Start(t, cluster.Config{Servers: 1})
	s, dial := c.Servers[0], c.Net.Dialer("cli")
	return &rig{
		t: t, timeout: "1m", propose: s.Node().Propose, view: s.View, server: s,
		dial: func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx, s.Address()) },
	}
}

// scriptedLog takes the place of Raft and the leader's loops. Tests use it for what a cluster cannot give them: an old feature
// level, dispatchers that no scheduler places, a proposal that fails or is overtaken, entries at fixed indexes, or real time
// for a database.
type scriptedLog struct {
	backend.Leader

	// intercept, if set, runs before each command is applied, and can fail it.
	intercept atomic.Pointer[func(fsm.Command) error]
	// beforeRead, if set, runs before each linearizable read.
	beforeRead atomic.Pointer[func()]
}

// newScriptedRig starts an API server on a scriptedLog, at the highest feature level.
func newScriptedRig(t *testing.T) *rig {
	t.Helper()
	return newScriptedRigAt(t, fsm.HighestLevel)
}

func newScriptedRigAt(t *testing.T, level uint32) *rig {
	t.Helper()
	log, listener := memlog.New(clock.NewBubble()), bufconn.Listen(1<<16)
	script := &scriptedLog{Log: log, Self: server.RaftMember{ID: "s1", Voter: true}}
	r := &rig{
		t: t, timeout: "1m", propose: script.Propose, view: log.View, script: script,
		dial: func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) },
	}
	log.BeginTerm("s1")
	r.apply(&fsm.BeginGeneration{Generation: 7, Cluster: "test", Why: fsm.GenerationBootstrap})
	r.apply(&fsm.AnnounceServer{Server: "s1", Address: "s1:1", HighestLevel: fsm.HighestLevel})
	r.apply(&fsm.SetFeatureLevel{Level: level})
	r.apply(&fsm.Tick{ElapsedMS: 100}) // clients raise a request time of 0 to 1, which the next entry would have too
	s, err := server.New(server.Config{
		ID: "s1", Listener: listener, Backend: script, Leader: &leader.Leader{}, Coordinator: coordinator.New,
		Timers: clock.SystemTimers{}, Logger: hclog.NewNullLogger(), Wall: func() int64 { return 0 }, Tick: time.Second, Heartbeat: time.Second,
	})
	require.NoError(t, err)
	stopped := make(chan error)
	go func() { stopped <- s.Run(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, <-stopped) })
	return r
}

func (l *scriptedLog) Propose(_ context.Context, proposals ...fsm.Proposal) ([]fsm.Verdict, error) {
	if intercept := l.intercept.Load(); intercept != nil {
		if err := (*intercept)(proposals[0].Command); err != nil {
			return nil, err
		}
	}
	// Time passes with every entry, so that no two attempts share a request time by accident.
	return l.Log.Commit(append(slices.Clone(proposals), fsm.Proposal{Command: &fsm.Tick{ElapsedMS: 1}})...)[:len(proposals)], nil
}

func (l *scriptedLog) Read(ctx context.Context) (*fsm.View, error) {
	if before := l.beforeRead.Load(); before != nil {
		(*before)()
	}
	return l.Leader.Read(ctx)
}

// onEachRig runs a test under fake time on a scripted log, and on a cluster.
func onEachRig(t *testing.T, test func(*testing.T, *rig)) {
	t.Helper()
	for name, newRig := range map[string]func(*testing.T) *rig{"scripted": newScriptedRig, "cluster": newClusterRig} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newRig(t)) }) })
	}
}

func (r *rig) connect(config client.Config) (*client.Client, error) {
	config.Dial, config.Credentials = r.dial, r.credentials
	return client.New(config)
}

func (r *rig) appliedIndex() uint64 { return r.view().Meta().Index }

func (r *rig) apply(command fsm.Command) {
	r.t.Helper()
	verdicts, err := r.propose(r.t.Context(), fsm.Proposal{Command: command})
	require.NoError(r.t, err)
	require.True(r.t, verdicts[0].OK(), verdicts[0].Sentence())
}

// settle reports every ordered start and stop as done.
func (r *rig) settle() {
	reports := map[fsm.Phase]fsm.ReportKind{fsm.Starting: fsm.ReportRunning, fsm.Stopping: fsm.ReportStopped}
	for range 2 { // a move stops, then starts
		for d := range r.view().Dispatchers() {
			if what, due := reports[d.Phase]; due {
				n, _ := r.view().NodeOf(d.Incarnation)
				r.apply(&fsm.ReportPlacements{Node: n.Name, Incarnation: n.Incarnation, Reports: []fsm.PlacementReport{
					{Dispatcher: d.ID, Epoch: d.Epoch, What: what},
				}})
			}
		}
	}
}

// contents is the state without log time and stored responses.
func (r *rig) contents() []any {
	v := r.view()
	return []any{
		slices.Collect(v.Changefeeds()), slices.Collect(v.Dispatchers()), slices.Collect(v.Operators()), slices.Collect(v.Nodes()),
		v.Meta().Policy,
	}
}

func (r *rig) run(line string) result {
	var stdout, stderr bytes.Buffer
	code := Run(r.t.Context(), call.Env{
		Stdin: strings.NewReader("op dispatcher to\nadd 2 n1\nadd 3 n1\n"), Stdout: &stdout, Stderr: &stderr,
		Connect: func(config client.Config) (*client.Client, error) {
			config.Try = config.Call // no retry while a test holds the request
			return r.connect(config)
		},
	}, append(strings.Fields(line), "--timeout", r.timeout))
	return result{code: code, stdout: stdout.String(), stderr: stderr.String()}
}

func (r *rig) must(line string) result {
	r.t.Helper()
	got := r.run(line)
	require.Equal(r.t, ExitOK, got.code, "%s: %s", line, got.stderr)
	return got
}
