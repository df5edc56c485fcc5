package fault

import (
	"context"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/disk"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/network"
	"github.com/weir-project/weir/jepsen/internal/release"
)

// LocalEnvironment returns an Environment without processes, for finding out which kinds this machine supports.
func LocalEnvironment() *Environment {
	s := &Environment{Cluster: &cluster.Cluster{}, TLS: hosts.Isolated()}
	if err := release.Newest.Check(context.Background()); err != nil {
		s.NoRelease = err.Error()
	}
	if !hosts.Isolated() {
		s.Cluster.Network = &network.Network{}
		return s
	}
	s.Net = &hosts.Net{}
	if disk.Missing(true) == "" {
		s.Disks = map[string]*disk.Disk{"": nil}
	}
	return s
}
