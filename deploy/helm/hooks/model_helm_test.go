package hooks

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/internal/base/identity"
)

// world runs the real hooks and init containers against a model of Helm, Kubernetes and the servers, under fake time. It fails the
// test as soon as a second cluster appears, a voter is deleted, too few remain, or an eviction could cost the quorum.
type world struct {
	t *testing.T

	history []values
	// deployed is the last revision that has succeeded.
	deployed values

	// stored has the Secrets and ConfigMaps by name. The other maps are by server id.
	stored         map[string]*stored[string]
	sets, services map[string]*modelObject
	pods           map[string]*modelPod
	volumes        map[string]*modelVolume
	quotas         []any
	// budgeted lists the servers in the chart's budget as Helm has last applied it. evictionsBlocked is set while the hooks' exists.
	budgeted         []string
	evictionsBlocked bool

	clusters     []*modelCluster
	origins      []string
	fewestVoters int

	// gradual allows only one event in each round of a hook. idleRounds counts the rounds since the last step.
	gradual    bool
	idleRounds int
	// steps counts writes and events. The one with the number interruptAt, and all later ones, fail.
	steps, interruptAt int
	interrupted        bool
	beforeStep         func()
}

// template is what a pod has from its StatefulSet.
type template struct {
	version                        int
	crashes, hasBackup, release040 bool
}

type modelObject struct {
	template
	storageClass string
	annotations  map[string]string
	created      time.Time
}

type values struct {
	template
	servers, restore, storageClass string
	revision                       string
}

func (v values) ids() []string { return strings.Fields(v.servers) }

func inWorld(t *testing.T, name string, test func(*testing.T, *world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{
				t: t, stored: map[string]*stored[string]{}, sets: map[string]*modelObject{}, services: map[string]*modelObject{},
				pods: map[string]*modelPod{}, volumes: map[string]*modelVolume{},
			}
			w.put("w-operator-admin", map[string]string{certKey: "AAAA"})
			test(t, w)
		})
	})
}

var errInterrupted = errors.New("interrupted")

// isInterrupted counts a step.
func (w *world) isInterrupted() bool {
	if w.beforeStep != nil {
		w.beforeStep()
	}
	w.requireSafeEvictions()
	w.steps++
	w.idleRounds = 0
	w.interrupted = w.interrupted || w.steps == w.interruptAt
	return w.interrupted
}

// interrupt runs an operation until one of its steps, and reports whether it had that many.
func (w *world) interrupt(step int, operation func()) bool {
	w.gradual = true
	w.interruptAt = w.steps + step
	operation()
	reached := w.interrupted
	w.interruptAt = 0
	w.interrupted = false
	return reached
}

func (w *world) record() record {
	if found := w.stored["w-servers"]; found != nil {
		return maps.Clone(found.Data)
	}
	return record{}
}

func reasonOf(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Reason
	}
	return ""
}

func (w *world) release(spec Spec, forHook bool) *Release {
	spec.Namespace = "ns"
	spec.Name = "w"
	spec.Certificates = append(spec.Certificates, Certificate{Role: identity.Operator, Name: "admin", Namespace: "ns", Secret: "w-operator-admin"})
	return &Release{
		Spec: spec, Log: hclog.NewNullLogger(),
		API:     &API{Client: &http.Client{Transport: modelAPI{w, forHook}}},
		Connect: func(string, identity.Files) (Cluster, error) { return w, nil },
		VerifyBackup: func(path string) error {
			if path != "backup" {
				return os.ErrNotExist
			}
			return nil
		},
	}
}

const helmTimeout = 5 * time.Minute

func (w *world) hooks(v values) *Release {
	r := w.release(Spec{Servers: v.ids(), Restore: v.restore, StorageClass: v.storageClass, RollbackSeconds: 240}, true)
	r.Revision = v.revision
	return r
}

// upgrade also installs.
func (w *world) upgrade(v values) error {
	v.revision = strconv.Itoa(len(w.history) + 1)
	w.put("w-hook", map[string]string{revisionKey: v.revision})
	err := w.deploy(w.deployed, v)
	if !w.interrupted {
		delete(w.stored, "w-hook")
	}
	return err
}

func (w *world) rollback(to values) error { return w.deploy(w.history[len(w.history)-1], to) }

func (w *world) uninstall() {
	for _, id := range w.deployed.ids() {
		delete(w.sets, id)
		delete(w.services, id)
	}
	w.deployed = values{}
	w.budgeted = nil
	w.settle()
}

func (w *world) deploy(from, to values) error {
	w.history = append(w.history, to)
	r := w.hooks(to)
	for _, phase := range []func(context.Context) error{r.Prepare, func(context.Context) error { return w.apply(from, to) }, r.Finish} {
		ctx, cancel := context.WithTimeout(w.t.Context(), helmTimeout)
		err := phase(ctx)
		cancel()
		if err != nil {
			return err
		}
	}
	w.deployed = to
	return nil
}

func (w *world) apply(from, to values) error {
	w.budgeted = to.ids()
	for i, id := range to.ids() {
		if w.isInterrupted() {
			return errInterrupted
		}
		for _, objects := range []map[string]*modelObject{w.services, w.sets} {
			if objects[id] == nil {
				objects[id] = &modelObject{storageClass: to.storageClass, annotations: map[string]string{}, created: time.Now()}
			}
		}
		set := w.sets[id]
		require.Equal(w.t, set.storageClass, to.storageClass, "the hook has let an immutable field change")
		set.template = to.template
		set.hasBackup = i == 0 && to.restore != ""
		if !to.release040 {
			set.annotations[argoOptions] = "Prune=false"
		}
	}
	for _, id := range without(from.ids(), to.ids()) {
		for _, kind := range []string{"services", "statefulsets"} {
			if found := w.owned(kind)[id]; found != nil && found.annotations[helmPolicy] != "keep" {
				w.delete(kind, id)
			}
		}
	}
	return nil
}

// requireComplete checks that the cluster is exactly what the values ask for.
func (w *world) requireComplete(v values) {
	w.t.Helper()
	c := w.serving()
	require.NotNil(w.t, c, "no cluster has a quorum")
	require.False(w.t, w.evictionsBlocked, "no node could be drained")
	for _, ids := range [][]string{c.voters(), sortedKeys(c.members), sortedKeys(w.sets), sortedKeys(w.services)} {
		require.ElementsMatch(w.t, v.ids(), ids)
	}
	for _, id := range v.ids() {
		require.True(w.t, w.isUp(c, id), "server %s is down", id)
		require.Equal(w.t, w.sets[id].template, w.pods[id].template)
		require.Contains(w.t, w.record()[id+".yaml"], "join: ")
	}
}
