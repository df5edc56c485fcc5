package server

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/planning"
)

// maxJobs bounds the requests that wait for agents.
const maxJobs = 256

// agentWork is the Server state for running tasks on agents.
type agentWork struct {
	weirv1.UnimplementedSourcesServer
	weirv1.UnimplementedSinksServer
	weirv1.UnimplementedNodeTasksServer
	weirv1.UnimplementedVerificationsServer

	tasks         taskBoard
	verifications verificationBoard
	// slotLocks serializes the creation and cleanup of each changefeed name. Safety does not depend on it: it keeps the
	// sweep from aborting a reservation that is in use, and makes a second creator wait for the first one's result.
	slotLocks sync.Map // name -> chan struct{}, closed on unlock
	cleaning  sync.Map // the names whose cleanup is being retried
	// verifying has the changefeeds whose scheduled verification is running.
	verifying sync.Map
	// watchedSources has the connections for which a sourceWatcher is running.
	watchedSources sync.Map
	// plugins holds the output plugins of the slots that this server had created, because a verdict has no room for them.
	plugins sync.Map // fsm.ChangefeedID -> string
	// warnings holds what the checks of recent requests have found.
	warnings sync.Map // request id -> []*weirv1.Problem
	// checkedTurn is the lock of ifStillChecked.
	checkedTurn chan struct{}

	background sync.WaitGroup
	jobsMu     sync.Mutex
	jobs       map[jobKey]*job
}

type jobKey struct {
	id          string
	fingerprint fsm.Digest
}

// job decides one request. It outlives the call that started it, so that a retry joins it instead of starting over.
type job struct {
	done    chan struct{}
	verdict fsm.Verdict
	err     error
}

// decider does a job's work. It ends by passing the resulting command to commit, which proposes it under the request's id.
// If commit returns a RejectedError, the request is still undecided.
type decider func(ctx context.Context, view *fsm.View, commit func(fsm.Command) error) error

func (s *Server) registerAgentWork() {
	s.jobs = map[jobKey]*job{}
	s.checkedTurn = make(chan struct{}, 1)
	s.tasks = taskBoard{
		attempts: map[string]*attempt{}, polls: map[fsm.Incarnation]bool{}, inspects: map[fsm.Incarnation]bool{}, changed: make(chan struct{}),
		checks: map[fsm.Incarnation]bool{},
	}
	s.verifications.byID = map[verificationID]*requestedVerification{}
	weirv1.RegisterVerificationsServer(s.grpc, s)
	weirv1.RegisterSourcesServer(s.grpc, s)
	weirv1.RegisterSinksServer(s.grpc, s)
	weirv1.RegisterNodeTasksServer(s.grpc, s)
}

// startAgentWork starts the cleanup loop. Once the server has stopped, wait waits for it and for all jobs.
func (s *Server) startAgentWork(ctx context.Context) (wait func()) {
	s.detach(ctx, s.sweep)
	return s.background.Wait
}

// detach runs work in the background, with a context that only the server's stop cancels.
func (s *Server) detach(ctx context.Context, work func(context.Context)) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	s.background.Go(func() {
		defer cancel()
		work(ctx)
	})
	s.background.Go(func() {
		select {
		case <-s.stopped:
			cancel()
		case <-ctx.Done():
		}
	})
}

// fingerprint hashes a request's type and body, excluding the header.
func fingerprint(req mutation) fsm.Digest {
	body := proto.Clone(req).ProtoReflect()
	body.Clear(body.Descriptor().Fields().ByName("header"))
	// The request has been decoded, so it can be encoded.
	raw, _ := proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte(body.Descriptor().FullName()+"\x00"), body.Interface())
	sum := sha256.Sum256(raw)
	return fsm.Digest{A: binary.BigEndian.Uint64(sum[:]), B: binary.BigEndian.Uint64(sum[8:])}
}

// jobProposal is the proposal of a request whose command may differ between attempts.
func (s *Server) jobProposal(req mutation, command fsm.Command) fsm.Proposal {
	p := s.proposal(req.GetHeader(), req.GetHeader().GetRequestId(), command)
	p.Level, p.Fingerprint = fsm.Level3, fingerprint(req)
	return p
}

// immediateVerdict returns the verdict of a request that needs no work: its cached one, or a rejection of its id, its
// timestamp or the feature level.
func (s *Server) immediateVerdict(view *fsm.View, req mutation) (fsm.Verdict, bool) {
	v := s.dryRun(view, s.stampedAt(view, s.jobProposal(req, &fsm.RecordVerdict{Reason: fsm.Accepted})))
	if v.Reason == fsm.RequestTooOld && req.GetHeader().GetRequestTimeMs() == 0 {
		v = view.RequireLevel(fsm.Level3) // proposeAll waits for a valid timestamp
	}
	v.Index = min(v.Index, view.Meta().Index)
	return v, v.Replayed || !v.OK()
}

func (s *Server) stampedAt(view *fsm.View, p fsm.Proposal) fsm.Proposal {
	if p.RequestTimeMS != 0 {
		return s.stamped([]fsm.Proposal{p})[0]
	}
	p.RequestTimeMS = view.RequestTimeMS()
	return p
}

// runJob starts or joins the request's job, and returns its verdict only if it was accepted.
func (s *Server) runJob(ctx context.Context, req mutation, decide decider) (fsm.Verdict, error) {
	key := jobKey{req.GetHeader().GetRequestId(), fingerprint(req)}
	s.jobsMu.Lock()
	j := s.jobs[key]
	if j == nil && len(s.jobs) < maxJobs {
		j = &job{done: make(chan struct{})}
		s.jobs[key] = j
		s.detach(ctx, func(ctx context.Context) {
			j.verdict, j.err = s.decide(ctx, req, decide)
			s.jobsMu.Lock()
			defer s.jobsMu.Unlock()
			delete(s.jobs, key)
			close(j.done)
		})
	}
	s.jobsMu.Unlock()
	if j == nil {
		return fsm.Verdict{}, &Error{Kind: Overloaded}
	}
	select {
	case <-j.done:
	case <-ctx.Done():
		return fsm.Verdict{}, &Error{Kind: UnknownOutcome, Text: "an agent is still working on the request; retry with the same request id"}
	}
	if j.err != nil {
		return fsm.Verdict{}, j.err
	}
	return j.verdict, s.rejection(j.verdict)
}

// decide stores rejections too. Otherwise a delayed duplicate could succeed after the caller was told of a failure.
func (s *Server) decide(ctx context.Context, req mutation, decide decider) (fsm.Verdict, error) {
	view, err := s.replica.Read(ctx)
	if err != nil {
		return fsm.Verdict{}, err
	}
	verdict, done := s.immediateVerdict(view, req)
	if done {
		return verdict, nil
	}
	commit := func(command fsm.Command) error {
		p := s.jobProposal(req, command)
		verdicts, err := s.proposeAll(ctx, p)
		if err != nil {
			return err
		}
		verdict = verdicts[0]
		if p.MayReplan(verdict) {
			return &RejectedError{Verdict: verdict}
		}
		return nil
	}
	err = decide(ctx, view, commit)
	if record := recordOf(err); record != nil {
		err = commit(record)
	}
	return verdict, err
}

// recordOf returns the command that stores a definite rejection; nil for any other error. The lack of an agent is not
// stored, so that the caller can plan the request itself and send it under the same id.
func recordOf(err error) *fsm.RecordVerdict {
	if e, ok := errors.AsType[*taskError](err); ok && e.failure.GetReason() != planning.ReasonNoAgent {
		return e.record()
	}
	if e, ok := errors.AsType[*RejectedError](err); ok && e.Verdict.Reason != fsm.StaleTerm {
		return &fsm.RecordVerdict{Reason: e.Verdict.Reason, Facts: e.Verdict.Facts}
	}
	return nil
}
