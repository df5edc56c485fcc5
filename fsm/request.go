package fsm

import (
	"github.com/weir-project/weir/fsm/internal/tree"
)

// A client that gets no response cannot know whether its request was applied, and retries it, possibly through another leader.
// The request must take effect at most once, and the retry must get the original verdict.
//
// The state therefore stores each verdict under the request's id, with a digest of the request to detect an id that is reused for
// something else. Verdicts cannot be kept forever, and a retry that arrives after its verdict was evicted would look like a new
// request. To recognize it, every request carries the time at which the client first built it:
//
//   - Evicting a verdict raises the request floor above that request's time.
//   - A request without a stored verdict is rejected if its time is below the floor, since it may have been applied.
//   - A request from the future is rejected too, because its eviction would raise the floor above all current requests.
//
// The time is the state machine's own (RequestTimeMS), which clients copy from responses, so their clocks do not matter.

// planned reports whether the proposal is identified by its fingerprint. That is the case if the leader has planned the command
// from the client's request, so that a retry may yield a different command.
func (p *Proposal) planned() bool { return p.Level >= Level3 && p.Fingerprint != (Digest{}) }

// MayReplan reports whether the leader may plan the request again after this verdict. When it plans an AddTables, the leader
// chooses the tables' start position, and the watermark can pass that position before the proposal is applied. The client is not
// at fault, so Apply does not store the rejection. The leader then proposes a later start, or gives up with a [RecordVerdict].
func (p *Proposal) MayReplan(v Verdict) bool {
	_, adds := p.Command.(*AddTables)
	return adds && p.planned() && v.Reason == StartTooOld && !v.Replayed
}

// bodyDigest hashes the content of a request, to detect an id that is reused for a different request.
func (s *State) bodyDigest(p *Proposal) Digest {
	if p.Request == "" {
		return Digest{}
	}
	if p.planned() {
		return p.Fingerprint
	}
	command := p.Command
	if c, ok := command.(stamped); ok {
		command = c.unstamped()
	}
	s.hash.coder.Reset()
	command.Code(&s.hash.coder)
	return digestOf(uint8(p.Command.Kind()), s.hash.coder.Bytes())
}

// deduplicate returns the stored verdict of a retried request, or rejects a request that cannot be deduplicated safely. It
// returns false if the request is new and should be applied.
func (s *State) deduplicate(p *Proposal, body Digest) (Verdict, bool) {
	if p.Request == "" {
		return Verdict{}, false
	}
	reject := func(r Reason, f Facts) (Verdict, bool) {
		return Verdict{Reason: r, Facts: f, Index: s.meta.Index}, true
	}
	if len(p.Request) > MaxRequestID {
		return reject(Malformed, Facts{Detail: "request id is longer than 64 bytes"})
	}
	if known, ok := s.Request(p.Request); ok {
		if known.Body != body {
			return reject(RequestIDReused, reusedIDFacts(known))
		}
		v := known.Verdict
		v.Replayed = true
		return v, true
	}
	if p.RequestTimeMS < s.meta.RequestFloorMS {
		return reject(RequestTooOld, requestTimeFacts(p.RequestTimeMS, s.meta.RequestFloorMS))
	}
	if now := s.RequestTimeMS(); p.RequestTimeMS > now {
		return reject(RequestTooNew, requestTimeFacts(p.RequestTimeMS, now))
	}
	return Verdict{}, false
}

// storeVerdict retains the verdict for retries and evicts old ones. Eviction raises the request floor, so a retry of an
// evicted request is rejected instead of being applied twice.
func (s *State) storeVerdict(p *Proposal, body Digest, v Verdict) {
	if p.Request == "" {
		return
	}
	s.meta.LastRequest++
	v.RefusedNames, v.Reports = nil, nil
	row := Request{
		ID: p.Request, Seq: s.meta.LastRequest, Body: body, TimeMS: p.RequestTimeMS, KeptMS: s.meta.TimeMS, Verdict: v,
	}
	s.requests.put(&s.hash, s.encodeRequest(&row))
	tree.Set(&s.requestsBySeq, row.Seq, row.ID)
	s.evictRequests()
}

func (s *State) evictRequests() {
	for range maxEvictions {
		seq, id, ok := tree.Min(&s.requestsBySeq)
		if !ok {
			return
		}
		oldest, _ := s.requests.get(id)
		aged := s.meta.TimeMS-oldest.KeptMS > s.meta.Policy.KeepRequestsMS
		if !aged && s.requests.len() <= int(s.meta.Policy.KeepRequests) {
			return
		}
		s.requests.drop(&s.hash, id)
		tree.Delete(&s.requestsBySeq, seq)
		s.meta.RequestFloorMS = max(s.meta.RequestFloorMS, oldest.TimeMS+1)
	}
}

// stamped is a command with fields that the proposer sets. They may differ between retries of one request.
type stamped interface {
	// unstamped returns a copy with those fields cleared.
	unstamped() Command
}

func (m *RegisterNode) unstamped() Command {
	c := *m
	c.Gone.WaitedMS = 0
	return &c
}

func (m *ReportExit) unstamped() Command {
	c := *m
	c.Exit.WaitedMS = 0
	return &c
}
