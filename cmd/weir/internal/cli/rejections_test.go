package cli

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/group"
	"github.com/weir-project/weir/fence"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/identity/identitytest"
	"github.com/weir-project/weir/internal/metrics"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/shards"
)

// metrics returns those of all servers.
func (c *sharedCluster) metrics() string {
	page := httptest.NewRecorder()
	for _, s := range c.Servers {
		registry := prometheus.NewRegistry()
		registry.MustRegister(metrics.Server(s.Plane(), fence.Timing{}))
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	}
	return page.Body.String()
}

// Each reason has a group of its name. Its worker reaches only a follower, which rejects some attempts without the leader.
//
// EXIT_TOO_RECENT is missing because the leader waits out that time before it proposes a registration.
func TestEveryRejectionOfAWorkerIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type request = *weirv1.RegisterRequest
		c := newSharedCluster(t)
		spoil := map[string]func(request){
			"MALFORMED":          func(r request) { r.LeaseMs = 1 },
			"COMMAND_TOO_LARGE":  func(r request) { r.Address = strings.Repeat("x", 5<<20) },
			"WRONG_CLUSTER":      func(r request) { r.Cluster = "another" },
			"GENERATION_TOO_OLD": func(r request) { r.HighestGeneration = 1 << 27 },
			"REQUEST_TOO_NEW":    func(r request) { r.Header.RequestTimeMs = 1 << 62 },
			"REQUEST_TOO_OLD":    func(r request) { r.Header.RequestTimeMs = 2 },
			"REQUEST_ID_REUSED":  func(r request) { r.Header.RequestId, r.Address = "same", r.GetHeader().GetRequestId() },
			"PERMISSION_DENIED":  func(r request) { r.Node = "elsewhere/w" },
			"NODE_LIVE":          func(r request) { r.Node = "node_live/0" },
			"LIMIT_REACHED":      nil, "GROUP_RESIZED": nil, "OVERLOADED": nil, "DISK_SPACE_LOW": nil,
			"TLS_CERT_REVOKED": nil, identity.ReasonExpired: nil, identity.ReasonUntrusted: nil,
		}
		conns := map[string]*grpc.ClientConn{}
		for reason := range spoil {
			group := strings.ToLower(reason)
			if reason != "DISK_SPACE_LOW" {
				c.apply(&fsm.CreateGroup{Name: group, Count: 1})
			}
			files := c.ca.Files(group+".worker", time.Hour)
			switch reason {
			case identity.ReasonExpired:
				files = c.ca.Files(group+".worker", 2*time.Second)
			case identity.ReasonUntrusted:
				servers := files.CA
				files = identitytest.New(t).Files(group+".worker", time.Hour)
				_, err := identity.WriteBundle(files.CA, files.CA, servers)
				require.NoError(t, err)
			}
			store, err := identity.Open(files, nil)
			require.NoError(t, err)
			t.Cleanup(store.Close)
			conns[reason] = c.conn(store, c.follower)
		}
		time.Sleep(time.Second) // the window will begin at the time of the next request
		c.must("policy set keep_requests_ms=60000")
		time.Sleep(62 * time.Second) // the certificate expires, and the deduplication window moves
		c.must("policy set max_nodes=10")
		c.must("tls revoke tls_cert_revoked.worker")
		for group, workers := range map[string]int{"limit_reached": 5, "node_live": 1, "group_resized": 1} {
			for i := range workers {
				c.apply(&fsm.RegisterNode{Node: fsm.WorkerName(group, fmt.Sprint(i)), Group: group, LeaseMS: 30_000, ClockClass: 1, Protocol: 1, Resizable: true})
			}
		}
		c.apply(&fsm.ResizeGroup{Name: "group_resized", Count: 2})
		c.lowDisks.Store(true)
		time.Sleep(3 * time.Second)

		began := time.Now()
		for range 3 {
			for range 513 { // calls that never send their request use up the quota
				_, err := conns["OVERLOADED"].NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, weirv1.Groups_GetGroup_FullMethodName)
				require.NoError(t, err)
			}
			time.Sleep(time.Second / 2)
			for _, reason := range slices.Sorted(maps.Keys(spoil)) {
				req := registration(strings.ToLower(reason), "w")
				if reason == "DISK_SPACE_LOW" { // it rejects no registration, but the first worker's creation of its group
					_, _ = weirv1.NewGroupsClient(conns[reason]).CreateGroup(t.Context(),
						&weirv1.CreateGroupRequest{Header: req.GetHeader(), Name: req.GetGroup(), Count: 1})
					continue
				}
				if spoil[reason] != nil {
					spoil[reason](req)
				}
				_, _ = weirv1.NewNodeSessionClient(conns[reason]).Register(t.Context(), req) // the concern must quote the reason
			}
			time.Sleep(7500 * time.Millisecond)
		}
		summary, metrics := c.must("status -o json").stdout, c.metrics()
		_, console := c.browser(c.ca.Store("ann.reader"), c.leader)("/weir.v1.Overview/ListConcerns", "{}")
		require.Less(t, time.Since(began), 30*time.Second)
		for reason := range spoil {
			group := strings.ToLower(reason)
			concern := `Group ` + group + ` has workers that the servers reject.",\s*"cause":\s*"Rejected [^:]+ with ` + reason
			assert.Regexp(t, concern, summary)
			assert.Regexp(t, concern, console)
			assert.Contains(t, metrics, fmt.Sprintf("weir_group_rejections_total{group=%q,reason=%q}", group, reason))
		}

		_, err := weirv1.NewNodeSessionClient(conns["MALFORMED"]).Register(t.Context(), registration("malformed", "w"))
		require.NoError(t, err)
		require.NotContains(t, c.must("group get malformed").stdout, "WORKERS_REJECTED", "a registration ends the concern")

		session, err := weirv1.NewNodeSessionClient(c.conn(c.ca.Store("malformed.worker"), c.leader)).Session(t.Context())
		require.NoError(t, err)
		hello := &weirv1.Hello{Cluster: c.view().Meta().Cluster, Node: "malformed/w", Incarnation: uint64(c.view().Meta().LastIncarnation), Protocol: 99}
		require.NoError(t, session.Send(&weirv1.SessionRequest{Message: &weirv1.SessionRequest_Hello{Hello: hello}}))
		time.Sleep(time.Second)
		require.Contains(t, c.must("group get malformed").stdout, "PROTOCOL_UNKNOWN")

		_, err = weirv1.NewNodeSessionClient(c.conn(c.ca.Store("malformed.worker"), c.leader)).Register(t.Context(), registration("wrong_cluster", "w"))
		require.Error(t, err)
		time.Sleep(time.Second)
		require.Contains(t, c.must("cluster concerns -o json").stdout, "weir tls issue worker wrong_cluster. Check the addresses", "two next steps")
	})
}

func TestIdleWorkersAndAWrongClockAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.startGroup("removed")
		c.startGroup("picky")
		require.Contains(t, c.must("status").stdout, "Nothing needs attention")
		began := time.Now()
		c.must("group remove removed")
		c.must("node set picky/w1 --label zone=a")
		c.must("group update picky --require zone=a")
		c.skewMS[c.leader.ID].Store(-2 * time.Hour.Milliseconds())
		time.Sleep(10 * time.Second)
		concerns, metrics := c.must("cluster concerns -o json").stdout, c.metrics()
		assert.Contains(t, concerns, "no work for removed/w1 and 1 more")
		assert.Contains(t, concerns, "The labels zone=a are required, but missing from picky/w2.")
		assert.Contains(t, concerns, "The clock of server "+c.leader.ID+" is 2h0m0s behind")
		assert.Equal(t, 1, strings.Count(concerns, "SERVER_CLOCK_SKEW"))
		listed, err := weirv1.NewOverviewClient(c.conn(c.ca.Store("ann.reader"), c.leader)).ListConcerns(t.Context(), &weirv1.ListConcernsRequest{})
		require.NoError(t, err)
		for _, concern := range listed.GetConcerns() {
			assert.WithinRange(t, time.UnixMilli(concern.GetSinceUnixMs()), began.Add(-time.Second), time.Now(), concern.GetReason())
		}
		assert.Contains(t, metrics, `weir_group_idle_workers{group="removed",reason="no_group"} 2`)
		assert.Contains(t, metrics, `weir_group_idle_workers{group="picky",reason="labels"} 1`)
		assert.Contains(t, metrics, `weir_group_concern{group="removed",reason="WORKERS_WITHOUT_GROUP"} 1`)
	})
}

func TestRunWithoutACountIsNotReportedAsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("group create jobs --shards 2")
		config := shards.Config{
			Group: "jobs", Count: 1, Servers: c.Addresses(), Dial: c.dialFollower, Clock: clock.NewBubble(), LockDir: shards.NoLockDir,
			TLS: shards.TLSFiles(c.ca.Files("jobs.worker", time.Hour)), Process: new(shards.Process),
		}
		idle := func(ctx context.Context, _ *shards.Shard) error {
			<-ctx.Done()
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		require.NoError(t, new(group.RunCmd).Work(ctx, config, idle))
		require.NotContains(t, c.metrics(), "SHARD_COUNT_MISMATCH")
		require.Error(t, (&group.RunCmd{Shards: 1}).Work(t.Context(), config, idle))
		require.Contains(t, c.metrics(), "SHARD_COUNT_MISMATCH")
	})
}

// A bubble has one clock for TLS, so the certificate expires in place of looking expired to the wrong clock.
func TestAWrongClockStaysReportedWhileCertificatesFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.serverCertificate = func(name string) *identity.Store {
			store, err := identity.Open(c.ca.Files(name, 20*time.Second), nil)
			require.NoError(t, err)
			t.Cleanup(store.Close)
			return store
		}
		wrong := c.Servers[slices.IndexFunc(c.Servers, func(s *cluster.Server) bool { return s != c.leader && s != c.follower })]
		wrong.Crash()
		wrong.Restart()
		c.skewMS[wrong.ID].Store(48 * time.Hour.Milliseconds())
		time.Sleep(time.Minute)
		summary := c.must("status").stdout
		assert.Regexp(t, `(?s)SERVER_CLOCK_SKEW.*TLS_CERT_.*Next step: Check the clocks`, summary)
		assert.NotContains(t, summary, "Start the server")
	})
}

func TestUnreadResponsesCountAgainstTheirCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		create := &fsm.CreateGroup{Name: "g"}
		for i := range 2000 {
			create.Shards = append(create.Shards, fmt.Sprintf("%0128d", i))
		}
		c.apply(create)
		c.apply(&fsm.PauseGroup{Name: "g"})
		req := &weirv1.ListShardsRequest{Group: "g", PageSize: 5000}
		list := func(certificate string) error {
			_, err := weirv1.NewGroupsClient(c.conn(c.ca.Store(certificate), c.leader)).ListShards(t.Context(), req)
			return err
		}
		stuck := c.conn(c.ca.Store("g.worker"), c.leader, grpc.WithStaticStreamWindowSize(64<<10))
		var unread []grpc.ClientStream
		for range 130 {
			stream, err := stuck.NewStream(t.Context(), &grpc.StreamDesc{}, weirv1.Groups_ListShards_FullMethodName)
			require.NoError(t, err)
			require.NoError(t, stream.SendMsg(req))
			unread = append(unread, stream)
		}
		time.Sleep(4 * time.Second)
		err := list("g.worker")
		require.Equal(t, codes.ResourceExhausted, status.Code(err))
		require.ErrorContains(t, err, "unread responses")
		require.NoError(t, list("ann.reader"))
		_, err = weirv1.NewNodeSessionClient(stuck).Register(t.Context(), registration("g", "w"))
		require.NoError(t, err)
		for _, stream := range unread[:30] {
			_ = stream.RecvMsg(new(weirv1.ListShardsResponse)) // a few have been rejected
		}
		require.NoError(t, list("g.worker"))
	})
}
