package server

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/outcome"
)

// Two clusters behind one list of addresses need not know of each other. Only their clients meet both, so they name their own cluster in
// each call, and tell it of the other.

// sightingLasts covers several of the reports that a client repeats every 10 s.
const sightingLasts = time.Minute

// sighting is the latest report of another cluster. One is enough to bring the person on call, and bounds the memory.
type sighting struct {
	text string
	atMS int64
}

// checkCallersCluster returns a gRPC status if the call is meant for another cluster.
func (s *Server) checkCallersCluster(ctx context.Context) error {
	wanted := metadata.ValueFromIncomingContext(ctx, outcome.MetaCluster)
	view, ok := s.host.AppliedView()
	if len(wanted) == 0 || !ok {
		return nil
	}
	own := view.Meta().Cluster
	_ = grpc.SetHeader(ctx, metadata.Pairs(outcome.MetaCluster, own)) // it fails only if the caller has gone

	if own == "" && wanted[0] != "" { // this server may be about to found another cluster
		return s.toStatus(&apierror.Error{Kind: apierror.NotReady}, false).Err()
	}
	if err := checkCluster(view, wanted[0]); err != nil {
		s.noteSighting(ctx, fmt.Sprintf("belongs to cluster %+.128q, but has reached server %s", wanted[0], s.config.ID))
		return s.toStatus(err, false).Err()
	}
	if reports := metadata.ValueFromIncomingContext(ctx, outcome.MetaSecondCluster); len(reports) > 0 {
		address, cluster, _ := strings.Cut(reports[0], " ")
		s.noteSighting(ctx, fmt.Sprintf("has found cluster %+.128q at %+.256q", cmp.Or(cluster, "unknown"), address))
	}
	return nil
}

func (s *Server) noteSighting(ctx context.Context, what string) {
	witness := "A worker, router or agent"
	if caller, ok := ctx.Value(callerKey{}).(identity.Identity); ok {
		witness = "A process with the certificate " + caller.String()
	}
	s.sighting.Store(&sighting{text: witness + " " + what + ".", atMS: s.config.Wall()})
}

func (c *concernList) checkSecondCluster() {
	seen := c.server.sighting.Load()
	if seen == nil || c.nowMS-seen.atMS > sightingLasts.Milliseconds() {
		return
	}
	c.add(&weirv1.Concern{
		Severity: actionRequired, Reason: outcome.ReasonSecondCluster, Subject: "cluster " + c.view.Meta().Cluster,
		Summary: "The addresses of this cluster also lead to another one.",
		Cause:   seen.text + " A process that starts can join either, so the same work can have an owner in each.",
		NextStep: "Find out which cluster is the original. Stop the servers of the other, or take them out of the list or the load balancer, " +
			"and restart the processes that have joined it. Delete no data directory.",
		Command: "weir cluster status",
	})
}
