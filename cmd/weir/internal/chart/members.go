package chart

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/advice"
)

// Whether a server founds the cluster or joins it cannot follow from the values, because a server with a new id must never found a
// second one. The ConfigMap NAME-servers therefore records that decision for each id. It outlives the release, as the volumes do.
const (
	// serversKey lists the ids in use, and retiredKey those that cannot be used again. Each id also has a key ID.yaml, with its settings.
	serversKey = "servers"
	retiredKey = "retired"
	// RestoringKey names the server that must restore the backup before its first start. It is cleared once the cluster runs, so that
	// the loss of that server's volume cannot restore the backup again.
	RestoringKey = "restoring"
	// restoredKey has the backup of the last restore, for as long as the values name it.
	restoredKey = "restored"
)

type record = stored[string]

func (r *Release) loadRecord(ctx context.Context) (*record, error) {
	return load[string](ctx, r.API, "configmaps", r.Namespace, r.Name+"-servers")
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(id string) bool { return slices.Contains(others, id) })
}

// change is the difference between the recorded servers and those of the values.
type change struct {
	current, added, removed []string
	restores                bool
}

func (s *Spec) plan(data map[string]string) (change, error) {
	current, retired := strings.Fields(data[serversKey]), strings.Fields(data[retiredKey])
	c := change{current: current, added: without(s.Servers, current), removed: without(current, s.Servers)}
	allNew := len(c.added) == len(s.Servers)
	c.restores = s.Restore != "" && (allNew || s.Restore != data[restoredKey])
	invalid := func(problem, next string) error {
		return rejected("CHART_SERVERS_INVALID", advice.With(problem, next).Because("the servers are {%s}", strings.Join(current, ",")))
	}
	switch reused := without(s.Servers, without(s.Servers, retired)); {
	case len(reused) > 0:
		return c, invalid("server "+reused[0]+" has been removed, and its id cannot be used again", "choose a new id")
	case c.restores && !allNew:
		return c, invalid("a restore needs new ids for all servers", "replace the whole list, or clear backup.restore")
	case allNew && len(current) > 0 && !c.restores:
		return c, invalid("the values keep none of the servers, which would lose the cluster's state", "replace one at a time")
	default:
		return c, nil
	}
}

func (r *Release) prepareMembers(ctx context.Context) error {
	stored, err := r.loadRecord(ctx)
	if err != nil {
		return err
	}
	c, err := r.plan(stored.Data)
	switch {
	case err != nil:
	case c.restores:
		err = r.stopForRestore(ctx, c.current)
	case len(c.removed) > 0:
		err = r.withCluster(ctx, func(cluster Cluster) error { return r.remove(ctx, cluster, c.removed) })
	}
	if err != nil {
		return err
	}
	r.apply(c, stored.Data)
	return stored.save(ctx, r.API)
}

func (r *Release) apply(c change, data map[string]string) {
	var founders []string
	switch {
	case c.restores:
		founders = r.Servers[:1]
		data[RestoringKey] = founders[0]
	case len(c.current) == 0:
		founders = r.Servers
	}
	for _, id := range c.added {
		if slices.Contains(founders, id) {
			data[id+".yaml"] = "peer: " + r.peers(founders...) + "\n"
		} else {
			data[id+".yaml"] = "peer: " + r.peers(id) + "\njoin: " + r.serviceAddress(r.Name, apiPort) + "\n"
		}
	}
	data[serversKey] = strings.Join(r.Servers, " ")
	data[retiredKey] = strings.Join(append(strings.Fields(data[retiredKey]), c.removed...), " ")
	data[restoredKey] = r.Restore
}

func (r *Release) serverName(id string) string { return r.Name + "-server-" + id }

func (r *Release) peers(ids ...string) string {
	peers := make([]string, len(ids))
	for i, id := range ids {
		peers[i] = id + "=" + r.serviceAddress(r.serverName(id), raftPort) + "=" + r.serviceAddress(r.serverName(id), apiPort)
	}
	return strings.Join(peers, ",")
}

// remove takes servers out of the cluster while their pods still run. Those that are down go first, since the cluster rejects a
// removal that would cost it the quorum.
func (r *Release) remove(ctx context.Context, c Cluster, ids []string) error {
	return r.await(ctx, func() (string, error) {
		members, err := c.Members(ctx, nil)
		if err != nil {
			return "", fmt.Errorf("servers can be removed only while the cluster has a quorum: %w", err)
		}
		members = slices.DeleteFunc(members, func(m *weirv1.MemberState) bool { return !slices.Contains(ids, m.GetId()) })
		if len(members) == 0 {
			return "", nil
		}
		if i := slices.IndexFunc(members, (*weirv1.MemberState).GetLeaving); i >= 0 {
			return "the removal of server " + members[i].GetId(), nil
		}
		id := members[max(slices.IndexFunc(members, func(m *weirv1.MemberState) bool { return !m.GetCaughtUp() }), 0)].GetId()
		_, err = c.RemoveServer(ctx, &weirv1.RemoveServerRequest{Id: id})
		return "the removal of server " + id, err
	})
}

// stopForRestore stops the old servers, which must renew no lease once the restored cluster has started. It keeps their volumes.
func (r *Release) stopForRestore(ctx context.Context, ids []string) error {
	if err := r.VerifyBackup(r.Restore); err != nil {
		return err
	}
	for _, id := range ids {
		err := r.API.call(ctx, http.MethodPatch, r.statefulSetPath(r.serverName(id)), map[string]any{"spec": map[string]int{"replicas": 0}}, nil)
		if err != nil && !errors.Is(err, errNotFound) {
			return err
		}
	}
	return r.await(ctx, func() (string, error) {
		for _, id := range ids {
			switch err := r.API.call(ctx, http.MethodGet, r.podPath(r.serverName(id)), nil, nil); {
			case err == nil:
				return "the pod of server " + id + " to stop; if its node is lost, delete it with --force", nil
			case !errors.Is(err, errNotFound):
				return "", err
			}
		}
		return "", nil
	})
}

func (r *Release) endRestore(ctx context.Context) error {
	stored, err := r.loadRecord(ctx)
	if err != nil || stored.Data[RestoringKey] == "" {
		return err
	}
	stored.Data[RestoringKey] = ""
	return stored.save(ctx, r.API)
}
