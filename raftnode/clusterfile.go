package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/advice"
	mtls "github.com/weir-project/weir/internal/base/identity"
)

// A founder's configuration looks the same before its first start and after the loss of its volume. Its peers can tell the difference, but
// the first server of a grown or restored cluster lists none, and all may lose their volumes together. The cluster file is evidence that
// needs no peer: it has the cluster's id, and lies outside the data directory. An administrator asks for a new cluster by deleting it.

// checkClusterFile rejects a start that would found or run another cluster than the recorded one.
func checkClusterFile(cfg *Config, id identity, fresh bool) error {
	if cfg.ClusterFile == "" {
		return checkFoundsOnLoopback(cfg, id, fresh)
	}
	if inside, err := filepath.Rel(cfg.DataDir, cfg.ClusterFile); err == nil && filepath.IsLocal(inside) {
		return advice.Errorf("the cluster file %s would be lost together with the data directory", cfg.ClusterFile).
			Next("put --cluster-file on another volume than --data")
	}
	recorded, err := readClusterFile(cfg.ClusterFile)
	startOver := "to leave that cluster for good, stop its servers and workers, and delete " + cfg.ClusterFile
	switch {
	case errors.Is(err, fs.ErrNotExist) && fresh:
		return checkWritable(cfg.ClusterFile)
	case errors.Is(err, fs.ErrNotExist): // a server with data keeps working, and logs it if the file cannot be written
		return nil
	case err != nil:
		return advice.Errorf("read the cluster file: %w", err).Next("check --cluster-file, and the file's owner")
	case id.Joiner && (fresh || id.Cluster == ""):
		cfg.Logger.Warn("this host has had a cluster's data, but the data directory is empty; if no majority has its data, "+
			"joining cannot succeed, so mount the volumes or use: weir server restore", "cluster", recorded, "directory", cfg.DataDir)
		return nil
	case fresh || id.Cluster == "":
		return &FaultError{
			Cause: FaultCluster,
			What: fmt.Sprintf("%s: server %s belongs to cluster %.64q, but %s does not have that cluster's data",
				ReasonDirectoryLost, cfg.ID, recorded, cfg.DataDir),
			Advice: "if the directory's volume is not mounted or --data is wrong, correct that; if the data is lost and a majority still runs, " +
				repairRejoin + "; without a majority, use: weir server restore; " + startOver,
		}
	case cmp.Or(recorded, id.Cluster) != id.Cluster:
		return &FaultError{
			Cause: FaultCluster,
			What: fmt.Sprintf("%s: server %s belongs to cluster %.64q, but %s has the data of cluster %q",
				ReasonOtherCluster, cfg.ID, recorded, cfg.DataDir, id.Cluster),
			Advice: "mount the right volume, or correct --data; " + startOver,
		}
	default:
		return nil
	}
}

// checkFoundsOnLoopback lets a server found a cluster without a cluster file only if no other machine can be part of that cluster.
func checkFoundsOnLoopback(cfg *Config, id identity, fresh bool) error {
	founds := fresh && !id.Joiner
	if !founds || mtls.IsLoopback(cfg.RaftAdvertise) {
		return nil
	}
	return &FaultError{
		Cause: FaultCluster,
		What: fmt.Sprintf("%s: %s is empty, and server %s cannot tell a first start from the loss of its data",
			reasonClusterFileRequired, cfg.DataDir, cfg.ID),
		Advice: "to found a new cluster, set --cluster-file to a path on another volume than --data; if the cluster has run before, " +
			"mount the directory's volume, or " + repairRejoin,
	}
}

const reasonClusterFileRequired = "CLUSTER_FILE_REQUIRED"

// readClusterFile tolerates what an editor adds, because an administrator may write the file for a rebuilt host.
func readClusterFile(path string) (string, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), string(raw))
	return strings.TrimSpace(text), err
}

func checkWritable(path string) error {
	probe, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path))
	if err != nil {
		return advice.Errorf("the cluster file %s cannot be written: %w", path, err).
			Next("create its directory for the server's user, or correct --cluster-file")
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// writeClusterFile records the cluster once it exists. It waits for the identity file, or else a crash between the two writes would
// look like a lost directory.
func (n *Node) writeClusterFile(ctx context.Context) {
	if n.cfg.ClusterFile == "" {
		return
	}
	for n.mayFound() || n.identity.stored().Cluster == "" {
		if clock.Sleep(ctx, n.cfg.Timers, n.cfg.Timing.Commit()) != nil {
			return
		}
	}
	cluster := n.identity.stored().Cluster
	if recorded, _ := readClusterFile(n.cfg.ClusterFile); recorded == cluster {
		return
	}
	for {
		err := writeFile(n.cfg.ClusterFile, []byte(cluster+"\n"))
		if err == nil {
			return
		}
		n.peerLog.Error("cannot write the cluster file, so this server could found a second cluster if it lost its data", "error", err)
		if clock.Sleep(ctx, n.cfg.Timers, announceLater) != nil {
			return
		}
	}
}
