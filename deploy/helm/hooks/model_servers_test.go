package hooks

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/weirv1"
)

// This file models the kubelet and the servers. Unlike real servers, founders do not ask their peers for objections, so only the
// chart stands between an empty volume and a second cluster.

type modelVolume struct {
	id      string
	hasData bool
	// peers are set if the server has first started as a founder.
	peers    []string
	restored bool
	cluster  *modelCluster
}

type modelPod struct {
	template
	running bool
	failure string
}

type modelMember struct {
	// volume is nil for a founder that has not taken part yet.
	volume         *modelVolume
	voter, leaving bool
}

type modelCluster struct {
	members map[string]*modelMember
	removed []string
}

func (c *modelCluster) voters() []string {
	return slices.DeleteFunc(sortedKeys(c.members), func(id string) bool { return !c.members[id].voter })
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func (w *world) runs(id string) bool { return w.pods[id] != nil && w.pods[id].running }

func (w *world) isUp(c *modelCluster, id string) bool {
	return c != nil && c.members[id] != nil && w.runs(id) && c.members[id].volume == w.volumes[id]
}

func isMajority(ids []string, counts func(string) bool) bool {
	return 2*len(slices.DeleteFunc(slices.Clone(ids), counts)) < len(ids)
}

// serving returns the cluster that has a quorum, or nil.
func (w *world) serving() *modelCluster {
	for i, c := range w.clusters {
		if isMajority(c.voters(), func(id string) bool { return w.isUp(c, id) }) {
			require.Equal(w.t, len(w.clusters)-1, i, "a cluster serves although a later one exists")
			return c
		}
	}
	return nil
}

// requireSafeEvictions checks that the quorum survives each eviction that the budgets allow. The chart's allows one, while all the
// servers that it lists are ready, unless they are fewer than three.
func (w *world) requireSafeEvictions() {
	c := w.serving()
	if w.evictionsBlocked || len(w.budgeted) < 3 || slices.ContainsFunc(w.budgeted, func(id string) bool { return !w.isUp(c, id) }) {
		return
	}
	for _, evicted := range w.budgeted {
		remains := func(id string) bool { return id != evicted && w.isUp(c, id) }
		require.True(w.t, isMajority(c.voters(), remains), "the eviction of %s would cost the quorum of %v", evicted, c.voters())
	}
}

// tick lets one thing happen, and reports whether anything could.
func (w *world) tick() bool {
	for _, event := range []func(string) bool{w.found, w.join, w.reconfigure, w.start, w.stop} {
		if slices.ContainsFunc(slices.Concat(sortedKeys(w.volumes), without(sortedKeys(w.sets), sortedKeys(w.volumes))), event) {
			return true
		}
	}
	return false
}

func (w *world) settle() {
	for w.tick() {
		w.serving()
	}
}

func (w *world) loseVolume(id string) {
	if w.volumes[id] != nil {
		w.volumes[id] = &modelVolume{id: rand.Text()}
		delete(w.pods, id)
	}
}

func (w *world) stop(id string) bool {
	if w.sets[id] != nil || w.pods[id] == nil {
		return false
	}
	delete(w.pods, id)
	return true
}

func (w *world) start(id string) bool {
	if w.sets[id] == nil || w.runs(id) {
		return false
	}
	if w.volumes[id] == nil {
		w.volumes[id] = &modelVolume{id: rand.Text()}
	}
	if w.pods[id] == nil {
		w.pods[id] = &modelPod{template: w.sets[id].template}
	}
	pod, volume, mounted := w.pods[id], w.volumes[id], w.record()
	if !pod.release040 {
		err := w.release(Spec{}, false).Admit(w.t.Context(), Start{
			ID: id, Record: mounted, HasData: volume.hasData, HasBackup: pod.hasBackup, VolumeID: func() (string, error) { return volume.id, nil },
		})
		if err != nil {
			pod.failure = reasonOf(err)
			return false
		}
	}
	pod.failure = ""
	pod.running = !pod.crashes && volume.open(mounted[id+".yaml"], pod.hasBackup && mounted[RestoringKey] == id)
	return pod.running
}

// open reports whether a server with these settings starts on the volume.
func (v *modelVolume) open(settings string, restores bool) bool {
	peers, valid := strings.CutPrefix(settings, "peer: ")
	joins := strings.Contains(peers, "join: ")
	if !valid || (joins && v.peers != nil && v.cluster == nil) {
		return false
	}
	if !v.hasData && !joins {
		v.restored = restores
		for peer := range strings.SplitSeq(peers, ",") {
			id, _, _ := strings.Cut(peer, "=")
			v.peers = append(v.peers, id)
		}
	}
	v.hasData = true
	return true
}

func (w *world) found(id string) bool {
	waits := func(id string) bool { return w.runs(id) && w.volumes[id].peers != nil && w.volumes[id].cluster == nil }
	if !waits(id) || !isMajority(w.volumes[id].peers, waits) {
		return false
	}
	origin := "an installation"
	if w.volumes[id].restored {
		origin = "a restore on " + id
	}
	require.NotContains(w.t, w.origins, origin, "server %s has founded a second cluster", id)
	w.origins = append(w.origins, origin)
	c := &modelCluster{members: map[string]*modelMember{}}
	for _, peer := range w.volumes[id].peers {
		c.members[peer] = &modelMember{voter: true}
		if waits(peer) {
			c.members[peer].volume = w.volumes[peer]
			w.volumes[peer].cluster = c
		}
	}
	w.clusters = append(w.clusters, c)
	return true
}

func (w *world) join(id string) bool {
	volume := w.volumes[id]
	if !w.runs(id) || volume.cluster != nil {
		return false
	}
	switch c := w.serving(); {
	case c == nil || slices.Contains(c.removed, id):
	case c.members[id] == nil && volume.peers == nil:
		c.members[id] = &modelMember{volume: volume}
		volume.cluster = c
	case c.members[id] != nil && c.members[id].volume == nil && volume.peers != nil:
		c.members[id].volume = volume
		volume.cluster = c
	}
	return volume.cluster != nil
}

func (w *world) reconfigure(id string) bool {
	c := w.newest()
	switch {
	case c == nil || c.members[id] == nil || (c.members[id].voter && !c.members[id].leaving) || c != w.serving():
		return false
	case c.members[id].leaving:
		before := len(c.voters())
		delete(c.members, id)
		c.removed = append(c.removed, id)
		require.GreaterOrEqual(w.t, len(c.voters()), min(before, w.fewestVoters), "too few voters are left without %s", id)
		return true
	}
	candidates := slices.DeleteFunc(sortedKeys(c.members), func(id string) bool { return !c.members[id].voter && !w.isUp(c, id) })
	c.members[id].voter = w.isUp(c, id) && len(candidates) > 2
	return c.members[id].voter
}

// newest returns the cluster that was founded last, or nil.
func (w *world) newest() *modelCluster {
	if len(w.clusters) == 0 {
		return nil
	}
	return w.clusters[len(w.clusters)-1]
}

var errNoLeader = errors.New("no leader")

// Members also lets the world advance, since the hook calls it in each round.
func (w *world) Members(context.Context, *weirv1.ReadOptions) (members []*weirv1.MemberState, _ error) {
	if w.tick() && w.isInterrupted() {
		return nil, errInterrupted
	}
	if !w.gradual {
		w.settle()
	}
	w.idleRounds++
	if w.idleRounds > 3 { // nothing will change any more, so skip most of the rounds until the timeout
		time.Sleep(2 * time.Minute)
	}
	c := w.serving()
	if c == nil {
		return nil, errNoLeader
	}
	for id, m := range c.members {
		member := &weirv1.MemberState{Id: id, Voter: m.voter, Leaving: m.leaving, CaughtUp: w.isUp(c, id)}
		if m.volume != nil {
			member.Address = id
		}
		members = append(members, member)
	}
	return members, nil
}

func (w *world) RemoveServer(_ context.Context, request *weirv1.RemoveServerRequest) (*weirv1.ResponseHeader, error) {
	if w.isInterrupted() {
		return nil, errInterrupted
	}
	w.serving().members[request.GetId()].leaving = true
	return &weirv1.ResponseHeader{}, nil
}

func (*world) Close() {}
