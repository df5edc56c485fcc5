package server

import (
	"cmp"
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/featurelevel"
	"github.com/weir-project/weir/internal/rpc/host"
)

// announcementWaitMS is how long an upgrade waits for a restarted server to announce its feature level.
const announcementWaitMS = 3000

// UpgradeCluster implements weir.v1.
func (s *Server) UpgradeCluster(ctx context.Context, req *weirv1.UpgradeClusterRequest) (*weirv1.UpgradeClusterResponse, error) {
	level := cmp.Or(req.GetLevel(), fsm.HighestLevel)
	view, err := s.awaitAnnouncements(ctx, min(level, fsm.HighestLevel))
	if err != nil {
		return nil, err
	}
	// The state machine checks the level of every server that has announced one. It does not know the Raft configuration, so
	// a voter that has announced nothing is checked here.
	if supported, voter := s.supportedLevel(view); supported == 0 {
		return nil, s.host.Rejection(fsm.Verdict{Reason: fsm.FeatureLevel, Facts: fsm.Facts{
			Server: voter, Limit: "announced level", Want: uint64(level),
		}})
	}
	v, err := s.host.Propose(ctx, req.GetHeader(), &fsm.SetFeatureLevel{Level: level})
	if err != nil {
		return nil, err
	}
	return &weirv1.UpgradeClusterResponse{Header: s.verdictHeader(v), Level: level}, nil
}

// awaitAnnouncements returns the state once every voter has announced the level, or after a short wait.
//
// A server that restarts with a new version catches up with the log first, and announces its level a moment later. Until then the
// state has the level of its old version. A script that upgrades as soon as all servers have caught up would be rejected at random.
func (s *Server) awaitAnnouncements(ctx context.Context, level uint32) (*fsm.View, error) {
	waiting, cancel := longPoll(ctx, announcementWaitMS)
	defer cancel()
	for {
		view, err := s.host.LocalView()
		if err != nil {
			return nil, err
		}
		supported, _ := s.supportedLevel(view)
		if supported >= level || s.host.Sleep(waiting, host.PollPeriod) != nil {
			return view, nil
		}
	}
}

func (s *Server) supportedLevel(view *fsm.View) (level uint32, limitedBy fsm.ServerID) {
	var voters []fsm.ServerID
	for _, m := range s.replica.Members() {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	return featurelevel.Supported(view, voters)
}
