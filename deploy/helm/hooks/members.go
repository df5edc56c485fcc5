package hooks

import (
	"context"
	"slices"
	"time"

	"github.com/weir-project/weir/api/weirv1"
)

// membership is the leader's list of members, or the reason why there is none.
type membership struct {
	members []*weirv1.MemberState
	err     error
}

// leaderTimeout is short, because a cluster without a leader may be waiting for the hook to restart its pods.
const leaderTimeout = 3 * time.Second

func readMembership(ctx context.Context, c Cluster) membership {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	members, err := c.Members(ctx, nil)
	return membership{members, err}
}

// find returns nil if no member matches.
func (m membership) find(matches func(*weirv1.MemberState) bool) *weirv1.MemberState {
	if i := slices.IndexFunc(m.members, matches); i >= 0 {
		return m.members[i]
	}
	return nil
}

func (m membership) get(id string) *weirv1.MemberState {
	return m.find(func(member *weirv1.MemberState) bool { return member.GetId() == id })
}

// pending returns what to wait for until all the servers vote and have caught up. A founder counts as a voter before it has ever
// run, but has no address until then.
func (m membership) pending(ids []string) string {
	if m.err != nil {
		return "a leader: " + m.err.Error()
	}
	for _, id := range ids {
		if member := m.get(id); !member.GetVoter() || !member.GetCaughtUp() || member.GetAddress() == "" {
			return "server " + id + " to catch up"
		}
	}
	return ""
}

// nextToRemove returns nil if none of the servers is a member. A removal that is under way comes first, and then the servers that
// are down, since the cluster rejects a removal that would cost it the quorum.
func (m membership) nextToRemove(ids []string) (next *weirv1.MemberState) {
	for _, id := range ids {
		switch member := m.get(id); {
		case member == nil:
		case member.GetLeaving():
			return member
		case next == nil || !member.GetCaughtUp():
			next = member
		}
	}
	return next
}

// noteVoters records the servers that vote, and reports whether the record has changed. Once all founders do, the cluster exists,
// and they get the settings of joining servers.
func (s *Spec) noteVoters(d record, m membership) bool {
	before := d[joinedKey]
	for _, id := range d.list(serversKey) {
		if member := m.get(id); member.GetVoter() && member.GetAddress() != "" {
			d.add(joinedKey, id)
		}
	}
	if d[foundersKey] == "" || len(without(common(d.list(foundersKey), d.active()), d.list(joinedKey))) > 0 {
		return d[joinedKey] != before
	}
	d[foundersKey] = ""
	s.writeSettings(d)
	return true
}

// remove retires the id first. That write fails if a rollback has begun, and a later rollback knows that the server cannot return.
func (r *Release) remove(ctx context.Context, c Cluster, saved *stored[string], member *weirv1.MemberState) (waitsFor string, err error) {
	waitsFor = "the removal of server " + member.GetId()
	if d := record(saved.Data); !d.has(retiredKey, member.GetId()) {
		d.add(retiredKey, member.GetId())
		return waitsFor, saved.save(ctx, r.API)
	}
	if !member.GetLeaving() {
		_, err = c.RemoveServer(ctx, &weirv1.RemoveServerRequest{Id: member.GetId()})
	}
	return waitsFor, err
}

// forgetLeaving deletes the leaving servers, none of which is a member. The id of one that has never joined stays usable, so that
// a failed upgrade can be repeated after its rollback.
func (r *Release) forgetLeaving(ctx context.Context, c Cluster, saved *stored[string]) (waitsFor string, err error) {
	d := record(saved.Data)
	leaving := d.leaving()
	if err := r.deleteServersExcept(ctx, d.list(wantedKey)); err != nil {
		return "", err
	}
	if err := r.awaitStopped(ctx, without(leaving, d.list(retiredKey))); err != nil {
		return "", err
	}
	if m := readMembership(ctx, c); m.err != nil || m.nextToRemove(leaving) != nil {
		return "the removal of any server that has joined while it was being stopped", nil //nolint:nilerr // the next step asks again
	}
	d.add(retiredKey, common(leaving, d.list(joinedKey))...) // an administrator has removed those that are not retired yet
	d.drop(joinedKey, leaving...)
	d.drop(serversKey, leaving...)
	d.disable(leaving...)
	return "", saved.save(ctx, r.API)
}
