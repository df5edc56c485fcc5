package plane_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/shards"
)

// brokenLinks names links that drop all packets. The servers are a, b and c, of which a leads at first, and w is the worker.
// "w>a" is the link from w to the API of a, and "a-b" the Raft link between a and b.
type brokenLinks string

const (
	everyPeerAPI brokenLinks = "a>b a>c b>a b>c c>a c>b"
	everyLink                = "w>a w>b w>c a-b a-c b-c " + everyPeerAPI
)

func (l brokenLinks) calls(from, to rune) bool {
	return !strings.Contains(string(l), fmt.Sprintf("%c>%c", from, to))
}

func (l brokenLinks) replicates(x, y rune) bool {
	return x != y && !strings.Contains(string(l), fmt.Sprintf("%c-%c", min(x, y), max(x, y)))
}

// leavesRoute reports whether calls can get from the worker to a server of the working majority. That consists of the first leader and
// those who hear it or, if nobody does, of the other two.
func (l brokenLinks) leavesRoute() bool {
	reached := []rune{'w'}
	for i := 0; i < len(reached); i++ {
		for _, to := range "abc" {
			if !slices.Contains(reached, to) && l.calls(reached[i], to) {
				reached = append(reached, to)
			}
		}
	}
	return slices.ContainsFunc(reached[1:], func(s rune) bool {
		if l.replicates('a', 'b') || l.replicates('a', 'c') {
			return s == 'a' || l.replicates('a', s)
		}
		return s != 'a' && l.replicates('b', 'c')
	})
}

func survivableLinks() (all []brokenLinks) {
	links := strings.Fields(string(everyLink))
	for set := range 1 << len(links) {
		var names []string
		for i, name := range links {
			if set>>i&1 == 1 {
				names = append(names, name)
			}
		}
		if broken := brokenLinks(strings.Join(names, " ")); broken.leavesRoute() {
			all = append(all, broken)
		}
	}
	return all
}

// linkRig is a cluster with a group of one shard.
type linkRig struct {
	*cluster.Cluster

	t      *testing.T
	hosts  map[byte]string
	shard  atomic.Pointer[shards.Shard]
	starts atomic.Int64
}

func withLinks(t *testing.T, name string, test func(*testing.T, *linkRig)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &linkRig{Cluster: cluster.Start(t, cluster.Config{Seed: testflag.Seed()}), t: t, hosts: map[byte]string{'w': "w"}}
			leader := slices.Index(r.Servers, r.Leader())
			for i, name := range []byte("abc") {
				r.hosts[name] = r.Servers[(leader+i)%len(r.Servers)].ID
			}
			admin := r.Client("admin")
			_, err := admin.CreateGroup(t.Context(), &weirv1.CreateGroupRequest{Name: "g", Count: 1})
			require.NoError(t, err)
			admin.Close()
			test(t, r)
		})
	})
}

func (r *linkRig) config() shards.Config {
	return shards.Config{
		Group: "g", Name: "w", Servers: r.Addresses(), Dial: r.Net.Dialer("w"), Clock: clock.NewBubble(), Logger: hclog.NewNullLogger(),
	}
}

func (r *linkRig) startWorker() {
	r.t.Helper()
	ended := make(chan error, 1)
	go func() {
		ended <- shards.Run(r.t.Context(), r.config(), func(ctx context.Context, shard *shards.Shard) error {
			r.starts.Add(1)
			r.shard.Store(shard)
			<-ctx.Done()
			return nil
		})
	}()
	r.t.Cleanup(func() {
		r.Net.Heal()
		r.t.Log("the worker has returned", <-ended)
	})
	r.AwaitWithin(20*time.Second, "the shard runs", func() bool { return r.shard.Load() != nil })
}

func (r *linkRig) cut(links brokenLinks) {
	for name := range strings.FieldsSeq(string(links)) {
		if from, to := r.hosts[name[0]], r.hosts[name[2]]; name[1] == '>' {
			r.Net.BlockAPI(from, to)
		} else {
			r.Net.BlockRaft(from, to)
		}
	}
}

func (r *linkRig) term() uint64 { return r.AwaitLeader().Node().Leadership().Term }

// requireSteadyWork outlasts a lease, and then requires that the first handler still runs under a leader that stays.
func (r *linkRig) requireSteadyWork() {
	r.t.Helper()
	time.Sleep(shards.DefaultLease)
	term := r.term()
	time.Sleep(7 * time.Second)
	require.NoError(r.t, r.shard.Load().Check(), "%v", r)
	require.EqualValues(r.t, 1, r.starts.Load(), "starts of the handler")
	require.Greater(r.t, r.shard.Load().Remaining(), 8*time.Second, "renewals have stopped")
	require.Equal(r.t, term, r.term(), "the leader keeps changing")
}

func (r *linkRig) concerns(read *weirv1.ReadOptions) map[string]*weirv1.Concern {
	r.t.Helper()
	resp, err := r.Client("w").Concerns(r.t.Context(), &weirv1.ListConcernsRequest{Read: read})
	require.NoError(r.t, err)
	byReason := map[string]*weirv1.Concern{}
	for _, x := range resp.GetConcerns() {
		byReason[x.GetReason()] = x
	}
	return byReason
}

// With -runs 4096, this tries every combination.
func TestLinks_AWorkerWithARouteKeepsItsLease(t *testing.T) {
	all := survivableLinks()
	random := rand.New(rand.NewPCG(testflag.Seed(), 0))
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	// Here b is the better connected successor, but has no link to c, which alone the worker reaches.
	const wrongSuccessor = "w>a w>b b-c b>a b>c c>a c>b"
	// Here a and b both see the worker's attempts. Without patience, one timing in fifty passes the leadership back and forth.
	const contested = "w>a a-c a>b a>c b>a b>c c>b"
	runs := testflag.Runs(12)
	for _, links := range slices.Concat(all[:min(runs, len(all))], []brokenLinks{wrongSuccessor}, slices.Repeat([]brokenLinks{contested}, runs/10)) {
		withLinks(t, string(links), func(_ *testing.T, r *linkRig) {
			r.startWorker()
			time.Sleep(time.Duration(random.Int64N(int64(3 * time.Second))))
			r.cut(links)
			r.requireSteadyWork()
		})
	}
}

func TestLinks_NewClientsFindTheRoute(t *testing.T) {
	for _, links := range []brokenLinks{"w>a", "w>a w>c b>a a-b", "w>a w>c " + everyPeerAPI} {
		withLinks(t, string(links), func(t *testing.T, r *linkRig) {
			r.cut(links)
			r.startWorker()
			router, err := shards.NewRouter(r.config())
			require.NoError(t, err)
			defer router.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			owner, err := router.Owner(ctx, "key")
			require.NoError(t, err)
			require.Equal(t, r.shard.Load().Token(), owner.Token)
			require.NoError(t, r.Client("w").Backup(ctx, io.Discard, nil))
			r.requireSteadyWork()
		})
	}
}

func TestLinks_ARelayIsAConcernUntilTheWorkerReturns(t *testing.T) {
	for name, cut := range map[string]func(*linkRig){
		"both directions": func(r *linkRig) { r.cut("w>a") },
		"only responses":  func(r *linkRig) { r.Net.PartitionOneWay(r.hosts['a'], "w") },
	} {
		withLinks(t, name, func(t *testing.T, r *linkRig) {
			r.startWorker()
			term := r.term()
			cut(r)
			r.requireSteadyWork()
			concerns := r.concerns(nil)
			require.Len(t, concerns, 1)
			require.Contains(t, concerns["NODES_RELAYED"].GetCause(), r.Leader().Address())
			r.Net.Heal()
			time.Sleep(15 * time.Second) // a dial that began before has to time out
			r.requireSteadyWork()
			require.Empty(t, r.concerns(nil))
			require.Equal(t, term, r.term())
		})
	}
}

func TestLinks_ALeaderThatCannotBeCalledGivesWay(t *testing.T) {
	for _, links := range []brokenLinks{"w>a b>a c>a", "w>a b>a c>a a>b a>c"} {
		withLinks(t, string(links), func(t *testing.T, r *linkRig) {
			r.startWorker()
			r.cut(links)
			r.requireSteadyWork()
			_, err := r.Client("w").TransferLeadership(t.Context(), r.hosts['a'])
			require.NoError(t, err)
			r.requireSteadyWork()
			require.NotEqual(t, r.hosts['a'], r.Leader().ID)
			concerns := r.concerns(nil)
			require.Len(t, concerns, 1)
			require.Equal(t, r.hosts['a'], concerns["SERVER_API_UNREACHABLE"].GetServer())
		})
	}
}

func TestLinks_AServerThatStillCallsNeedsNoRestart(t *testing.T) {
	withLinks(t, "its address is stale", func(t *testing.T, r *linkRig) {
		r.startWorker()
		r.cut("a>b c>b")
		r.Net.BlockRaft(r.hosts['a'], r.hosts['b'])
		r.Net.BlockRaft(r.hosts['c'], r.hosts['b'])
		time.Sleep(20 * time.Second)
		concern := r.concerns(nil)["SERVER_UNREACHABLE"]
		require.Contains(t, concern.GetSummary(), "is running")
		require.Contains(t, concern.GetNextStep(), "DNS")
		r.cut("b>a")
		time.Sleep(5 * time.Second)
		require.Contains(t, r.concerns(nil)["SERVER_UNREACHABLE"].GetNextStep(), "Start the server again")
	})
}

func TestLinks_NoServerCanCallAnother(t *testing.T) {
	withLinks(t, "the leader stays until an operator moves it", func(t *testing.T, r *linkRig) {
		r.startWorker()
		term := r.term()
		r.cut(everyPeerAPI)
		r.requireSteadyWork()
		require.Equal(t, term, r.term())
		r.Net.BlockAPI("admin", r.hosts['a'])
		_, err := r.Client("admin").TransferLeadership(t.Context(), r.hosts['c'])
		require.NoError(t, err)
		r.requireSteadyWork()
		require.Equal(t, r.hosts['c'], r.Leader().ID)
	})
	withLinks(t, "missing workers are blamed on the leader", func(t *testing.T, r *linkRig) {
		r.cut("w>a " + everyPeerAPI)
		time.Sleep(time.Minute)
		concerns := r.concerns(&weirv1.ReadOptions{Consistency: weirv1.Consistency_CONSISTENCY_STALE})
		require.Equal(t, r.hosts['a'], concerns["SERVER_API_UNREACHABLE"].GetServer())
		require.Equal(t, "weir cluster transfer", concerns["NO_WORKER"].GetCommand(), "%v", concerns)
	})
}
