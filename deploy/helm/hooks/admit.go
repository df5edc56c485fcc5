package hooks

import (
	"context"

	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/raftnode"
)

// Start describes a server's pod before the server starts.
type Start struct {
	ID string
	// Record is the pod's copy of the record, from which the server reads its settings. It may be stale.
	Record map[string]string
	// HasData is set if the data directory is not empty, and HasBackup if the pod would otherwise restore a backup into it.
	HasData, HasBackup bool
	// VolumeID returns a random id that is stored on the volume.
	VolumeID func() (string, error)
}

// Admit runs in an init container, and fails if the server must not start.
//
// Finish takes away the founders' settings, but the cluster serves workers before that, and Finish may never run. Each founder
// therefore records its volume before its first start, and cannot found on another. Other servers do not call Kubernetes.
func (r *Release) Admit(ctx context.Context, start Start) error {
	mounted := record(start.Record)
	switch {
	case !mounted.isEnabled(start.ID):
		return notAdmitted(start.ID)
	case !start.HasData && mounted.has(joinedKey, start.ID):
		return lostVolume(start.ID)
	case !mounted.founds(start.ID):
		return nil
	case mounted[RestoringKey] == start.ID && !start.HasData && !start.HasBackup:
		return rejected("CHART_SERVER_NOT_ADMITTED", advice.Sayf("server %s has not restored its backup yet", start.ID).
			Next("set backup.restore again, with new ids for all servers"))
	}
	volume, err := start.VolumeID()
	if err != nil {
		return err
	}
	return r.await(ctx, func() (string, error) { return "", r.claimFounding(ctx, start.ID, volume) })
}

func (r *Release) claimFounding(ctx context.Context, id, volume string) error {
	saved, d, err := r.loadRecord(ctx)
	switch claimed := d[id+volumeSuffix]; {
	case err != nil:
		return err
	case claimed != "" && claimed != volume:
		return lostVolume(id)
	case !d.founds(id) || !d.has(foundersKey, id):
		return notAdmitted(id)
	case claimed == volume:
		return nil
	}
	d[id+volumeSuffix] = volume
	return saved.save(ctx, r.API)
}

func notAdmitted(id string) error {
	return rejected("CHART_SERVER_NOT_ADMITTED", advice.Sayf("server %s has been removed, or the chart's hook prepare has not admitted it yet", id).
		Next("read the log of that Job; the chart cannot work with its hooks disabled"))
}

func lostVolume(id string) error {
	return rejected(raftnode.ReasonDirectoryLost, advice.Sayf("server %s has run before, but its volume is empty", id).
		Next("give it a new id in the value servers, or restore a backup if a majority of the volumes is lost"))
}
