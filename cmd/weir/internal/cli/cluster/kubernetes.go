package cluster

import (
	"context"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/terminal"
	"github.com/weir-project/weir/deploy/helm/hooks"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/base/identity"
)

// KubernetesGroup has the subcommands of weir kubernetes.
type KubernetesGroup struct {
	Renew      kubernetesRenew    `cmd:"" help:"Renew the certificates of the Helm chart. Run it in the chart's admin pod."`
	RotateCA   kubernetesRotateCA `cmd:"" name:"rotate-ca" help:"Replace the CA of the Helm chart, and all its certificates. Run it in the chart's admin pod."`
	CopyBinary kubernetesCopy     `cmd:"" help:"Copy this program to a volume, for weir run in another image."`
	Prepare    kubernetesPrepare  `cmd:"" hidden:"" help:"Run the chart's hook before an installation or upgrade."`
	Finish     kubernetesFinish   `cmd:"" hidden:"" help:"Run the chart's hook after an installation or upgrade."`
	Verify     kubernetesVerify   `cmd:"" hidden:"" help:"Check that the chart's hooks have run."`
	Admit      kubernetesAdmit    `cmd:"" hidden:"" help:"Check that a server of the chart may start on its volume."`
	Restore    kubernetesRestore  `cmd:"" hidden:"" help:"Restore a backup if the chart has chosen this server for that."`
}

func release(x *call.Call) (*hooks.Release, error) {
	spec, err := hooks.ParseSpec(x.Env.Getenv("WEIR_CHART"))
	if err != nil {
		return nil, err
	}
	return releaseOf(x, spec)
}

func releaseOf(x *call.Call, spec hooks.Spec) (*hooks.Release, error) {
	api, err := hooks.InCluster(x.Env.Getenv("KUBERNETES_SERVICE_HOST"), x.Env.Getenv("KUBERNETES_SERVICE_PORT"))
	return &hooks.Release{
		Spec: spec, API: api, Log: hclog.New(&hclog.LoggerOptions{Name: "chart", Output: terminal.LogWriter(x.Env.Stderr)}),
		Connect: func(address string, files identity.Files) (hooks.Cluster, error) {
			return x.Env.Connect(client.Config{Addresses: []string{address}, TLS: client.TLSFiles(files)})
		},
		VerifyBackup: func(path string) error {
			_, err := readBackup(x, path)
			return err
		},
	}, err
}

// hookTimeout ends a hook that Helm has stopped waiting for, so that it does not restart pods much later.
const hookTimeout = 30 * time.Minute

type kubernetesHook struct {
	ChartRevision string `help:"Identifies the installation or upgrade."`
}

func (c *kubernetesHook) run(x *call.Call, hook func(*hooks.Release, context.Context) error) error {
	r, err := release(x)
	if err != nil {
		return err
	}
	r.Revision = c.ChartRevision
	ctx, cancel := context.WithTimeout(x, hookTimeout)
	defer cancel()
	return hook(r, ctx)
}

type kubernetesPrepare struct{ kubernetesHook }

// Run is the hook.
func (c *kubernetesPrepare) Run(x *call.Call) error { return c.run(x, (*hooks.Release).Prepare) }

type kubernetesFinish struct{ kubernetesHook }

// Run is the hook.
func (c *kubernetesFinish) Run(x *call.Call) error {
	if err := hooks.CheckApplied(x.Env.Getenv("WEIR_APPLIED_REVISION"), c.ChartRevision); err != nil {
		return err
	}
	return c.run(x, (*hooks.Release).Finish)
}

type kubernetesVerify struct{ kubernetesHook }

// Run needs no access to Kubernetes, which passes the record's revision in a variable.
func (c *kubernetesVerify) Run(x *call.Call) error {
	return hooks.CheckPrepared(x.Env.Getenv("WEIR_PREPARED_REVISION"), c.ChartRevision)
}

type kubernetesRenew struct {
	Force bool          `help:"Also renew the certificates that are not due." xor:"mode"`
	Every time.Duration `placeholder:"TIME" help:"Keep running, and look for due certificates at this interval." xor:"mode"`
}

// Run renews once, or until it is interrupted.
func (c *kubernetesRenew) Run(x *call.Call) error {
	r, err := release(x)
	if err != nil {
		return err
	}
	if c.Force && !r.Issues {
		return call.Usage("this release takes its certificates from your Secrets or from cert-manager").Next("renew them there")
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

type kubernetesRotateCA struct {
	Settle time.Duration `default:"3m" placeholder:"TIME" help:"How long a changed Secret may take to reach every pod. The command waits this long twice."`
}

// Run rotates the CA, or continues an interrupted rotation.
func (c *kubernetesRotateCA) Run(x *call.Call) error {
	if c.Settle <= 0 {
		return call.Usage("--settle %s is invalid", c.Settle).Next("use more than the kubelet's sync period, which is 1m by default")
	}
	r, err := release(x)
	if err != nil {
		return err
	}
	if !r.Issues {
		return call.Usage("this release takes its certificates from your Secrets or from cert-manager").Next("rotate the CA there, with tls.trustBundle")
	}
	return r.RotateCA(x, c.Settle)
}

// kubernetesServer has the flags of a server's init containers.
type kubernetesServer struct {
	ID     string `required:"" help:"This server's id."`
	Data   string `required:"" help:"Its data directory."`
	Record string `required:"" help:"The directory of the chart's ConfigMap."`
}

// kubernetesAdmit does not read WEIR_CHART, because each change of that variable would restart the servers.
type kubernetesAdmit struct {
	kubernetesServer

	Namespace string `required:"" help:"The release's namespace."`
	Release   string `required:"" help:"The release's name."`
	HasBackup bool   `help:"The next init container can restore a backup."`
}

// Run fails if the server must not start.
func (c *kubernetesAdmit) Run(x *call.Call) error {
	start, err := hooks.ReadStart(c.ID, c.Data, c.Record)
	if err != nil {
		return err
	}
	start.HasBackup = c.HasBackup
	r, err := releaseOf(x, hooks.Spec{Namespace: c.Namespace, Name: c.Release})
	if err != nil {
		return err
	}
	return r.Admit(x, start)
}

type kubernetesRestore struct {
	kubernetesServer

	File string `arg:"" help:"The backup."`
}

// Run does nothing for a server that has data, because an init container runs again with each pod.
func (c *kubernetesRestore) Run(x *call.Call) error {
	start, err := hooks.ReadStart(c.ID, c.Data, c.Record)
	if err != nil {
		return err
	}
	if start.Record[hooks.RestoringKey] != c.ID || start.HasData {
		return x.PrintLine("nothing to restore")
	}
	return (&serverRestore{File: c.File}).restore(x, c.ID, c.Data)
}

type kubernetesCopy struct {
	File string `arg:"" help:"The file to write."`
}

// Run copies the running program, since its image has no other.
func (c *kubernetesCopy) Run(*call.Call) error {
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
