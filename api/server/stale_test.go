package server_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/internal/apitest"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
)

// consoleMethods returns the method of each action of the console, by its field in DryRunRequest.
func consoleMethods(t *testing.T) map[string]string {
	source, err := os.ReadFile("../console/web/actions/request.js")
	require.NoError(t, err)
	methods := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^  (\w+): "(\w+/\w+)",$`).FindAllStringSubmatch(string(source), -1) {
		methods[m[1]] = "/weir.v1." + m[2]
	}
	require.Contains(t, methods, "clearDrain")
	return methods
}

// dialogs sends requests as the console does. Each is written as its field in DryRunRequest, a space, and the fields of its body.
type dialogs struct {
	*apitest.Cluster

	t       *testing.T
	api     *client.Client
	methods map[string]string
}

func newDialogs(t *testing.T, level uint32) *dialogs {
	c := apitest.NewAt(t, level, 1)
	c.Log.Seed(t)
	c.Log.Run(t, 1, "n1")
	for _, command := range []fsm.Command{
		&fsm.CreateChangefeed{Name: "pg", Source: "postgres://db/app", Sink: "sqlite:/z", SinkFenced: true, Tables: []fsm.TableSpec{{Name: "p"}}},
		&fsm.CreateGroup{Name: "g", Count: 1},
		&fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Barriers: fsm.BarriersArrive},
	} {
		c.Log.MustApply(t, command)
	}
	group, _ := c.Log.View().Group("g")
	_, shard, _ := c.Log.View().Shard(group, "0")
	c.Log.Run(t, shard.ID, "g/w")
	methods := consoleMethods(t)
	methods["requestBarrier"] = weirv1.Groups_RequestBarrier_FullMethodName
	return &dialogs{Cluster: c, t: t, api: c.Client(), methods: methods}
}

func (d *dialogs) parse(request string, header *weirv1.RequestHeader) (method string, dry *weirv1.DryRunRequest, body proto.Message) {
	kind, fields, _ := strings.Cut(request, " ")
	dry = &weirv1.DryRunRequest{}
	require.NoError(d.t, protojson.Unmarshal(fmt.Appendf(nil, `{%q: {%s}}`, kind, fields), dry))
	m := dry.ProtoReflect().Get(dry.ProtoReflect().Descriptor().Fields().ByJSONName(kind)).Message()
	m.Set(m.Descriptor().Fields().ByName("header"), protoreflect.ValueOfMessage(header.ProtoReflect()))
	return d.methods[kind], dry, m.Interface()
}

func (d *dialogs) dryRun(request string, seenIndex uint64) *weirv1.DryRunResponse {
	_, dry, _ := d.parse(request, &weirv1.RequestHeader{SeenIndex: seenIndex})
	resp, err := d.api.DryRun(d.t.Context(), dry)
	require.NoError(d.t, err)
	return resp
}

func (d *dialogs) send(request, id string, seenIndex uint64) error {
	method, _, body := d.parse(request, &weirv1.RequestHeader{RequestId: id, SeenIndex: seenIndex})
	return d.api.Invoke(within(d.t, soonEnough), method, body, &emptypb.Empty{})
}

// do also carries out the moves of dispatcher 1.
func (d *dialogs) do(requests ...string) {
	for _, request := range requests {
		require.NoError(d.t, d.send(request, rand.Text(), 0), request)
		if strings.HasPrefix(request, "admitOperator") && strings.Contains(request, `"dispatcher": 1,`) {
			d.Log.Report(d.t, 1, fsm.ReportStopped)
			d.Log.Report(d.t, 1, fsm.ReportRunning)
		}
	}
}

const (
	startDrain, clearDrain        = `startDrain "name": "n2"`, `clearDrain "name": "n2"`
	pauseFeed, resumeFeed         = `pauseChangefeed "name": "feed"`, `resumeChangefeed "name": "feed"`
	pauseGroup, endPause          = `pauseGroup "name": "g"`, `resumeGroup "name": "g"`
	park, unpark                  = `changeShards "group": "g", "park": ["0"]`, `resumeGroup "name": "g", "shards": ["0"]`
	requestBarrier, cancelBarrier = `requestBarrier "group": "g", "name": "b"`, `cancelBarrier "group": "g", "name": "b"`
	setThreshold                  = `setLagThreshold "name": "feed", "lag_threshold_ms": 5000`
	scheduleChecks                = `scheduleVerification "name": "pg", "every_ms": 3600000`
	addTable, dropTable           = `addTables "changefeed": "feed", "tables": [{"name": "x"}]`, `dropTables "changefeed": "feed", "tables": [{"name": "x"}]`
	moveAway                      = `admitOperator "operator": {"kind": "OPERATOR_KIND_MOVE", "dispatcher": 1, "from": "n1", "to": "n2"}`
	moveBack                      = `admitOperator "operator": {"kind": "OPERATOR_KIND_MOVE", "dispatcher": 1, "from": "n2", "to": "n1"}`
)

// staleDialog is a request that would still be accepted after what has happened meanwhile, if it named no state.
type staleDialog struct {
	before    []string
	request   string
	meanwhile []string
}

// staleAtLevel8 has the changes that leave a log index at that level already.
func staleAtLevel8() []staleDialog {
	return []staleDialog{
		{[]string{startDrain}, clearDrain, []string{clearDrain, startDrain}},
		{nil, `fenceNode "name": "n2"`, []string{startDrain}},
		{nil, pauseFeed, []string{pauseFeed, resumeFeed}},
		{[]string{pauseFeed}, resumeFeed, []string{resumeFeed, pauseFeed}},
		{nil, `removeChangefeed "name": "feed"`, []string{pauseFeed}},
		{nil, moveAway, []string{moveAway, moveBack}},
		{nil, pauseGroup, []string{pauseGroup, endPause}},
		{[]string{pauseGroup}, endPause, []string{endPause, pauseGroup}},
		{[]string{park}, unpark, []string{unpark, park}},
		{[]string{requestBarrier}, cancelBarrier, []string{cancelBarrier, requestBarrier}},
	}
}

func staleDialogs() []staleDialog {
	return append(staleAtLevel8(), []staleDialog{
		{nil, startDrain, []string{startDrain, clearDrain}},
		{nil, park, []string{park, unpark}},
		{nil, setThreshold, []string{setThreshold}},
		{nil, scheduleChecks, []string{scheduleChecks}},
		{nil, addTable, []string{addTable, dropTable}},
		{[]string{addTable}, dropTable, []string{dropTable, addTable}},
		{nil, `copyTables "changefeed": "pg", "tables": [{"name": "p"}]`, []string{scheduleChecks}},
	}...)
}

func TestEveryConsoleActionIsRejectedIfItsObjectHasChanged(t *testing.T) {
	untested := consoleMethods(t)
	for level, all := range map[uint32][]staleDialog{fsm.Level8: staleAtLevel8(), fsm.Level9: staleDialogs()} {
		for _, s := range all {
			kind, _, _ := strings.Cut(s.request, " ")
			delete(untested, kind)
			synctest.Test(t, func(t *testing.T) {
				d := newDialogs(t, level)
				d.do(s.before...)
				seen := newest(d.Cluster)
				d.Log.Pass(t, 1000)
				require.Equal(t, "ACCEPTED", d.dryRun(s.request, seen).GetVerdict().GetReason(), s.request)
				d.do(s.meanwhile...)
				require.Equal(t, "ACCEPTED", d.dryRun(s.request, newest(d.Cluster)).GetVerdict().GetReason(), s.request)
				require.Equal(t, "STATE_CHANGED", d.dryRun(s.request, seen).GetVerdict().GetReason(), s.request)
				require.Equal(t, "STATE_CHANGED", client.Reason(d.send(s.request, "stale", seen)), "level %d: %s", level, s.request)
			})
		}
	}
	// These name what has only one state: an unused name, an operator, or the number of a write permission.
	for request, want := range map[string]string{
		`createChangefeed "name": "feed", "source": "wal2json:x", "sink": "sqlite:y", "sink_fenced": true`: "CHANGEFEED_EXISTS",
		`cancelOperator "op_id": 999`: "NO_SUCH_OPERATOR",
		`decideBarrier "changefeed": "feed", "at": {"ts": 5, "stage": "STAGE_DDL"}, "decision": 1`: "UNKNOWN_BARRIER",
	} {
		kind, _, _ := strings.Cut(request, " ")
		delete(untested, kind)
		synctest.Test(t, func(t *testing.T) {
			d := newDialogs(t, fsm.Level9)
			require.Equal(t, want, client.Reason(d.send(request, "stale", 1)))
		})
	}
	require.Empty(t, untested, "add each new action to staleDialogs, and its command to fsm/stale.go")
}

func TestARetryIsNotStaleBecauseOfItsFirstAttempt(t *testing.T) {
	for _, level := range []uint32{fsm.Level8, fsm.Level9} {
		synctest.Test(t, func(t *testing.T) {
			d := newDialogs(t, level)
			seen := newest(d.Cluster)
			require.NoError(t, d.send(pauseFeed, "once", seen))
			d.do(resumeFeed)
			require.NoError(t, d.send(pauseFeed, "once", seen))
			feed, _ := d.Log.View().Changefeed("feed")
			require.Equal(t, fsm.ChangefeedRunning, feed.Status)
		})
	}
}

func TestARequestThatCannotBeCheckedDoesNotPassForChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDialogs(t, fsm.Level9)
		require.Equal(t, "MALFORMED", client.Reason(d.send(requestBarrier, "b", newest(d.Cluster))))
	})
}

func TestADryRunNamesWhatElseWouldEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDialogs(t, fsm.Level9)
		require.Empty(t, d.dryRun(pauseGroup, 0).GetAlsoEnds())
		d.do(requestBarrier)
		require.Equal(t, []string{"the open barrier b"}, d.dryRun(pauseGroup, 0).GetAlsoEnds())
		require.Equal(t, []string{"the open barrier b"}, d.dryRun(park, 0).GetAlsoEnds())
		require.Empty(t, d.dryRun(cancelBarrier, 0).GetAlsoEnds())
		require.Empty(t, d.dryRun(pauseFeed, 0).GetAlsoEnds())
		require.NoError(t, d.send(moveAway, "move", 0))
		require.Regexp(t, `^\[the running move operator [\d.]+\]$`, fmt.Sprint(d.dryRun(pauseFeed, 0).GetAlsoEnds()))
	})
}

func TestABusyGroupCanBePaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDialogs(t, fsm.Level9)
		seen := newest(d.Cluster)
		d.do(requestBarrier)
		require.NoError(t, d.send(pauseGroup, "pause", seen))
	})
}

func TestAnIndexFromBeforeARestoreIsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDialogs(t, fsm.Level9)
		require.Equal(t, "STATE_CHANGED", client.Reason(d.send(pauseFeed, "pause", newest(d.Cluster)+100)))
	})
}

func TestALeaderThatWouldIgnoreTheSeenIndexDoesNotGetTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := apitest.NewAt(t, fsm.Level8, 2)
		c.Log.Seed(t)
		pause := func(id string, leadersLevel uint32) error {
			c.Log.MustApply(t, &fsm.AnnounceServer{Server: "s1", Address: apitest.Address("s1"), HighestLevel: leadersLevel})
			req := &weirv1.PauseChangefeedRequest{Header: &weirv1.RequestHeader{RequestId: id, SeenIndex: newest(c)}, Name: "feed"}
			_, err := weirv1.NewChangefeedsClient(c.Conn("s2")).PauseChangefeed(within(t, soonEnough), req)
			return err
		}
		require.ErrorContains(t, pause("old", fsm.Level8), "older release")
		require.NoError(t, pause("new", fsm.Level9))
	})
}

// Once an agent has replaced a slot or a table's rows, neither the request nor its retry may hear that nothing was done.
func TestARequestCannotBecomeStaleWhileAnAgentChangesADatabase(t *testing.T) {
	for _, s := range []staleDialog{
		{before: []string{`pauseChangefeed "name": "pg"`}, request: `resumeChangefeed "name": "pg", "recopy": true`},
		{request: `copyTables "changefeed": "pg", "tables": [{"name": "p"}]`},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDialogs(t, fsm.Level9)
			d.do(s.before...)
			agent := &apitest.Agent{
				Node:   d.Log.MustApply(t, &fsm.RegisterNode{Node: "agent", LeaseMS: 2000, ClockClass: 1, Protocol: 1}).Facts,
				Leader: weirv1.NewNodeTasksClient(d.Client()),
				Run: func(ctx context.Context, _ *weirv1.Task, _ func(context.Context) error) (*weirv1.TaskResult, error) {
					err := clock.Sleep(ctx, clock.SystemTimers{}, time.Second)
					return &weirv1.TaskResult{Start: &weirv1.Position{Ts: 500, Stage: weirv1.Stage_STAGE_NONE}}, err
				},
			}
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()
			running.Go(func() { agent.Serve(ctx) })
			synctest.Wait()

			method, _, body := d.parse(s.request, &weirv1.RequestHeader{RequestId: "once", SeenIndex: newest(d.Cluster)})
			first := make(chan error, 1)
			go func() { first <- d.api.Invoke(ctx, method, proto.Clone(body), &emptypb.Empty{}) }()
			time.Sleep(500 * time.Millisecond)
			d.do(scheduleChecks)
			require.NoError(t, d.api.Invoke(ctx, method, proto.Clone(body), &emptypb.Empty{}), s.request)
			require.NoError(t, <-first, s.request)
		})
	}
}
