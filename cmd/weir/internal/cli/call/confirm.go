package call

import (
	"bufio"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity"
)

const reasonNotConfirmed = "NOT_CONFIRMED"

// Confirmed calls send. If a person has typed a request that would stop live work, it says so and asks first.
func (x *Call) Confirmed(ctx context.Context, yes bool, req proto.Message, send func(context.Context) error) error {
	if yes || !x.Env.Interactive || x.AsJSON() || x.Sent.Decided() {
		return send(ctx)
	}
	stopped, err := x.workStoppedBy(ctx, req)
	if err != nil && !IsRejected(err) { // the request itself reports a missing object
		return err
	}
	if stopped == "" {
		return send(ctx)
	}
	x.Note("This stops %s.", stopped)
	if !x.agrees() {
		x.Sent = request{} // the id is still unused
		return CommandError(client.Rejected, reasonNotConfirmed, "nothing was changed").Next("answer yes, or add --yes")
	}
	x.Env.Interactive = false // a command that falls back to another way of sending must not ask again
	x.EndsAt = time.Time{}    // the person's time does not count toward --timeout
	ctx, cancel := x.WithDeadline()
	defer cancel()
	return send(ctx) //nolint:contextcheck // it derives from the command's context
}

// agrees reads in a goroutine, because Ctrl-C only cancels the command's context.
func (x *Call) agrees() bool {
	_, _ = fmt.Fprint(x.Env.Stderr, "Continue? [y/N] ")
	answers := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(x.Env.Stdin).ReadString('\n') // an error counts as no
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		return answer == "y" || answer == "yes"
	case <-x.Done():
		return false
	}
}

// workStoppedBy describes the live work that a request would stop, or returns "". Moves and drains only hand work over.
func (x *Call) workStoppedBy(ctx context.Context, req proto.Message) (string, error) {
	switch r := req.(type) {
	case *weirv1.PauseGroupRequest:
		g, err := x.API.Group(ctx, r.GetName(), nil)
		return DescribeIf(g.GetRunning() > 0, "%s, until it is resumed", groupWork(g)), err
	case *weirv1.RemoveGroupRequest:
		g, err := x.API.Group(ctx, r.GetName(), nil)
		return DescribeIf(g.GetWorkers() > 0 && !g.GetProtected(), "%s, and deletes its shards and settings", groupWork(g)), err
	case *weirv1.CancelBarrierRequest:
		return x.actionStoppedBy(ctx, r)
	case *weirv1.ChangeShardsRequest:
		return x.shardsStoppedBy(ctx, r)
	case *weirv1.PauseChangefeedRequest:
		return x.ifReplicating(ctx, r.GetName(), "all tables")
	case *weirv1.RemoveChangefeedRequest:
		return x.ifReplicating(ctx, r.GetName(), "and removes all tables")
	case *weirv1.DropTablesRequest:
		return x.ifReplicating(ctx, r.GetChangefeed(), "and removes the named tables")
	case *weirv1.FenceNodeRequest:
		n, err := x.API.Node(ctx, r.GetName(), nil)
		return DescribeIf(n.GetPlacements() > 0, "all work on %s, which is reassigned only when its lease has expired", n.GetName()), err
	case *weirv1.AdmitOperatorRequest:
		if r.GetOperator().GetKind() != weirv1.OperatorKind_OPERATOR_KIND_REMOVE {
			return "", nil
		}
		d, err := x.API.Dispatcher(ctx, r.GetOperator().GetDispatcher(), nil)
		return DescribeIf(d.GetNode() != "", "and removes dispatcher %d of %s", d.GetId(), d.GetChangefeed()), err
	case *weirv1.UpgradeClusterRequest:
		s, err := x.API.Status(ctx, false, nil)
		x.NoteProblems(s.GetUpgradeWarnings())
		return DescribeIf(len(s.GetUpgradeWarnings()) > 0, "such workers from joining, and cannot be undone"), err
	case *weirv1.RevokeRequest:
		return x.nodesStoppedBy(ctx, r)
	default:
		return "", nil
	}
}

// DescribeIf describes work that a command would stop, or returns "" if that is not live.
func DescribeIf(live bool, format string, args ...any) string {
	if !live {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

func (x *Call) actionStoppedBy(ctx context.Context, req *weirv1.CancelBarrierRequest) (string, error) {
	g, err := x.API.Group(ctx, req.GetGroup(), nil)
	b := g.GetBarrier()
	return DescribeIf(req.GetForce() && b.GetName() == req.GetName() && b.GetActor() != nil,
		"shard %s and the action that it runs, which may commit meanwhile", b.GetActor().GetShard()), err
}

func groupWork(g *weirv1.Group) string {
	return fmt.Sprintf("group %s, which runs %s on %s", g.GetName(), Count(int(g.GetRunning()), "shard"), Count(int(g.GetWorkers()), "live worker"))
}

func (x *Call) ifReplicating(ctx context.Context, changefeed, what string) (string, error) {
	feed, err := x.API.Changefeed(ctx, changefeed, nil)
	return DescribeIf(feed.GetStatus() == weirv1.ChangefeedStatus_CHANGEFEED_STATUS_RUNNING, "%s of the running changefeed %s", what, changefeed), err
}

func (x *Call) shardsStoppedBy(ctx context.Context, req *weirv1.ChangeShardsRequest) (string, error) {
	stopped, verb := req.GetRemove(), "removes"
	if len(req.GetPark()) > 0 {
		stopped, verb = req.GetPark(), "parks"
	}
	if len(stopped) == 0 {
		return "", nil
	}
	named, running := map[string]bool{}, 0
	for _, name := range stopped {
		named[name] = true
	}
	for shard, err := range x.API.Shards(ctx, &weirv1.ListShardsRequest{Group: req.GetGroup(), PageSize: 5000}) {
		if err != nil {
			return "", err
		}
		if named[shard.GetName()] && shard.GetNode() != "" {
			running++
		}
	}
	return DescribeIf(running > 0, "and %s %s of group %s", verb, Count(running, "running shard"), req.GetGroup()), nil
}

func (x *Call) nodesStoppedBy(ctx context.Context, req *weirv1.RevokeRequest) (string, error) {
	nodes, err := x.API.ListNodes(ctx, &weirv1.ListNodesRequest{IncludeGroups: true, OmitEndedWorkers: true})
	live := 0
	for _, id := range identity.Expand(req.GetName()) {
		for _, n := range nodes {
			uses := id.Role == identity.Worker && id.Name == n.GetGroup() || id.Role == identity.Agent && id.Name == n.GetName()
			if uses && n.GetStatus() == weirv1.NodeStatus_NODE_STATUS_LIVE {
				live++
			}
		}
	}
	return DescribeIf(live > 0, "%s with the certificate %s", Count(live, "live node"), req.GetName()), err
}
