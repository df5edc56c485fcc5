package server

import (
	"cmp"
	"context"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/featurelevel"
)

// UpgradeCluster implements weir.v1.
func (s *Server) UpgradeCluster(ctx context.Context, req *weirv1.UpgradeClusterRequest) (*weirv1.UpgradeClusterResponse, error) {
	view, err := s.host.LocalView()
	if err != nil {
		return nil, err
	}
	level := cmp.Or(req.GetLevel(), fsm.HighestLevel)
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

func (s *Server) supportedLevel(view *fsm.View) (level uint32, limitedBy fsm.ServerID) {
	var voters []fsm.ServerID
	for _, m := range s.replica.Members() {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	return featurelevel.Supported(view, voters)
}
