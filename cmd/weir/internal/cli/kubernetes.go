package cli

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/chart"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/identity"
)

type kubernetesGroup struct {
	Renew      kubernetesRenew   `cmd:"" help:"Renew the certificates of the Helm chart. Run it in the chart's admin pod."`
	CopyBinary kubernetesCopy    `cmd:"" help:"Copy this program to a volume, for weir run in another image."`
	Prepare    kubernetesPrepare `cmd:"" hidden:"" help:"Run the chart's hook before an installation or upgrade."`
	Finish     kubernetesFinish  `cmd:"" hidden:"" help:"Run the chart's hook after an installation or upgrade."`
	Restore    kubernetesRestore `cmd:"" hidden:"" help:"Restore a backup if the chart has chosen this server for that."`
}

func (x *call) release() (*chart.Release, error) {
	spec, err := chart.ParseSpec(x.env.Getenv("WEIR_CHART"))
	if err != nil {
		return nil, err
	}
	api, err := chart.InCluster(x.env.Getenv("KUBERNETES_SERVICE_HOST"), x.env.Getenv("KUBERNETES_SERVICE_PORT"))
	return &chart.Release{
		Spec: spec, API: api, Log: hclog.New(&hclog.LoggerOptions{Name: "chart", Output: terminal.LogWriter(x.env.Stderr)}),
		Connect: func(address string, files identity.Files) (chart.Cluster, error) {
			return x.env.Connect(client.Config{Addresses: []string{address}, TLS: client.TLSFiles(files)})
		},
		VerifyBackup: func(path string) error {
			_, err := x.readBackup(path)
			return err
		},
	}, err
}

// hookTimeout ends a hook that Helm has stopped waiting for, so that it does not restart pods much later.
const hookTimeout = 30 * time.Minute

func (x *call) runHook(hook func(*chart.Release, context.Context) error) error {
	r, err := x.release()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(x, hookTimeout)
	defer cancel()
	return hook(r, ctx)
}

type kubernetesPrepare struct{}

// Run is the hook.
func (*kubernetesPrepare) Run(x *call) error { return x.runHook((*chart.Release).Prepare) }

type kubernetesFinish struct{}

// Run is the hook.
func (*kubernetesFinish) Run(x *call) error { return x.runHook((*chart.Release).Finish) }

type kubernetesRenew struct {
	Force bool          `help:"Also renew the certificates that are not due." xor:"mode"`
	Every time.Duration `placeholder:"TIME" help:"Keep running, and look for due certificates at this interval." xor:"mode"`
}

// Run renews once, or until it is interrupted.
func (c *kubernetesRenew) Run(x *call) error {
	r, err := x.release()
	if err != nil {
		return err
	}
	if c.Force && !r.Issues {
		return usage("this release takes its certificates from your Secrets or from cert-manager").Next("renew them there")
	}
	if c.Every <= 0 {
		return r.Renew(x, c.Force)
	}
	for clock.Sleep(x, clock.SystemTimers{}, min(c.Every, time.Minute)) == nil { // the chart's hooks do the first round
		if err := r.Renew(x, false); err != nil {
			r.Log.Error("cannot renew the certificates; retrying", "error", err)
		} else {
			_ = clock.Sleep(x, clock.SystemTimers{}, c.Every-time.Minute) // the next sleep notices an interruption
		}
	}
	return nil
}

type kubernetesRestore struct {
	ID     string `required:"" help:"This server's id."`
	Data   string `required:"" help:"Its data directory."`
	Record string `required:"" help:"The directory of the chart's ConfigMap."`
	File   string `arg:"" help:"The backup."`
}

// Run does nothing for a server that has data, because an init container runs again with each pod.
func (c *kubernetesRestore) Run(x *call) error {
	chosen, err := os.ReadFile(filepath.Join(c.Record, chart.RestoringKey))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if entries, _ := os.ReadDir(c.Data); string(chosen) != c.ID || len(entries) > 0 {
		return x.printLine("nothing to restore")
	}
	return (&serverRestore{File: c.File}).restore(x, c.ID, c.Data)
}

type kubernetesCopy struct {
	File string `arg:"" help:"The file to write."`
}

// Run copies the running program, since its image has no other.
func (c *kubernetesCopy) Run(*call) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	program, err := os.ReadFile(self)
	if err != nil {
		return err
	}
	return os.WriteFile(c.File, program, 0o755) //nolint:gosec // the other container may run as any user
}
