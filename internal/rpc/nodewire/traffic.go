package nodewire

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/dispatcher/session"
	"github.com/weir-project/weir/fsm"
)

func fromTraffic(t *session.Traffic) *weirv1.Traffic {
	if t == nil {
		return nil
	}
	return &weirv1.Traffic{
		Requests: t.Requests, Errors: t.Errors, Received: t.Received, FailingShards: t.FailingShards, FailingKeys: t.FailingKeys, Detail: t.Detail,
		Unreached: mapSlice(t.Unreached, func(u session.Unreached) *weirv1.Unreached {
			return &weirv1.Unreached{Node: string(u.Node), Address: u.Address, Detail: u.Detail}
		}),
	}
}

func toTraffic(t *weirv1.Traffic) *session.Traffic {
	if t == nil {
		return nil
	}
	return &session.Traffic{
		Requests: t.GetRequests(), Errors: t.GetErrors(), Received: t.GetReceived(),
		FailingShards: t.GetFailingShards(), FailingKeys: t.GetFailingKeys(), Detail: t.GetDetail(),
		Unreached: mapSlice(t.GetUnreached(), func(u *weirv1.Unreached) session.Unreached {
			return session.Unreached{Node: fsm.NodeName(u.GetNode()), Address: u.GetAddress(), Detail: u.GetDetail()}
		}),
	}
}
