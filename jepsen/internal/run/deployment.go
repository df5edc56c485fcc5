package run

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/disk"
	"github.com/weir-project/weir/jepsen/internal/fault"
	"github.com/weir-project/weir/jepsen/internal/hosts"
	"github.com/weir-project/weir/jepsen/internal/release"
)

// spareMachines lets a cluster of three grow to five.
const spareMachines = 2

// deployment is where and how the cluster of a composed run is installed.
type deployment struct {
	net      *hosts.Net // nil: the processes share the harness's network
	disks    storage
	keepsLog bool
	// release is the binary that the servers start with in a run with upgrades; noRelease says why there is none.
	release, noRelease string
	// plaintext says why the cluster runs without TLS, "" if it uses TLS.
	plaintext string
}

// configure completes the cluster's configuration, and creates its hosts and disks.
func (d *deployment) configure(ctx context.Context, o *Options, w *Workload, cfg *cluster.Config) (err error) {
	if !w.scripted {
		cfg.Profile, cfg.SnapshotThreshold, cfg.SnapshotInterval, cfg.TrailingLogs = "fast", 1000, time.Second, 256
		cfg.Spares, cfg.Cuttable, cfg.PipeOutput = spareMachines, !hosts.Isolated(), true
	}
	if w.Tune != nil {
		w.Tune(cfg)
	}
	if w.install != nil {
		if err := w.install(ctx, o, cfg); err != nil {
			return err
		}
	}
	if w.scripted && !w.isolated {
		d.plaintext, cfg.Disks = "the workload is scripted", cfg.Disks && cluster.CanMount(ctx, cfg.Dir)
		return nil
	}
	if err := d.choose(ctx, o, w); err != nil {
		return err
	}
	cfg.ServerBinary = d.release
	cfg.TLS, d.keepsLog = d.plaintext == "", cfg.TrailingLogs == wholeLogLength
	if !hosts.Isolated() {
		return nil
	}
	connect := hosts.New
	if cfg.TLS {
		connect = hosts.NewPrivate
	}
	d.net, err = connect(append(cfg.Names(), cfg.SpareNames()...), []uint16{cluster.RaftPort, cluster.GRPCPort}, o.Seed)
	if err != nil {
		return err
	}
	cfg.Hosts, cfg.AllowHost = d.net, d.net.Address(hosts.Own)
	if w.scripted { // these inject no disk faults
		return nil
	}
	return d.disks.make(ctx, cfg)
}

// choose decides between TLS and plaintext, and whether the servers start with the previous release.
func (d *deployment) choose(ctx context.Context, o *Options, w *Workload) error {
	kinds, err := fault.Find(o.faultNames())
	if err != nil {
		return err
	}
	if slices.ContainsFunc(kinds, func(k *fault.Kind) bool { return k.Family == fault.Versions && w.Allows(k) }) {
		d.release, err = release.Newest.Build(ctx)
		if errors.Is(err, release.ErrNoHistory) {
			d.noRelease = err.Error()
		} else if err != nil {
			return err
		}
	}
	switch {
	case o.Plaintext:
		d.plaintext = "--plaintext is set"
	case !hosts.Isolated():
		d.plaintext = "there are no network namespaces"
	}
	return nil
}

func (d *deployment) close(ctx context.Context) error {
	err := d.disks.close(context.WithoutCancel(ctx))
	if d.net != nil {
		err = errors.Join(err, d.net.Close())
	}
	return err
}

// storage holds the servers' own disks, by server name.
type storage map[string]*disk.Disk

func (s storage) make(ctx context.Context, cfg *cluster.Config) error {
	if disk.Missing(hosts.Isolated()) != "" {
		return nil
	}
	for _, name := range cfg.Names()[:cfg.Servers] {
		d, err := disk.Make(ctx, cfg.DataDir(name))
		if err != nil {
			return err
		}
		s[name] = d
	}
	return nil
}

func (s storage) close(ctx context.Context) error {
	var errs []error
	for _, d := range s {
		errs = append(errs, d.Close(ctx))
	}
	return errors.Join(errs...)
}
