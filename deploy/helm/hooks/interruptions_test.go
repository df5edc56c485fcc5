package hooks

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// operation is an installation or upgrade, and the state from which it starts.
type operation struct {
	name string
	// from lists the installed servers, and lost those of them whose volumes are already lost.
	from, lost string
	before     func(*world)
	to         values
}

func operations() []operation {
	next := template{version: 2}
	loseRecord := func(w *world) { delete(w.stored, "w-servers") }
	return []operation{
		{name: "install one", to: values{servers: "a"}},
		{name: "install three", to: values{servers: "a b c"}},
		{name: "restart", from: "a b c", to: values{servers: "a b c", template: next}},
		{name: "grow", from: "a", to: values{servers: "a b c"}},
		{name: "shrink", from: "a b c d e", to: values{servers: "a b c"}},
		{name: "replace a majority", from: "a b c", to: values{servers: "a d e"}},
		{name: "replace with bad settings", from: "a b c", to: values{servers: "a d e", template: template{crashes: true}}},
		{name: "replace a lost volume", from: "a b c", lost: "c", to: values{servers: "a b d", template: next}},
		{name: "change the storage", from: "a b c", to: values{servers: "d e f", storageClass: "fast"}},
		{name: "restore", from: "a b c", to: values{servers: "d e f", restore: "backup"}},
		{name: "reinstall", from: "a b c", before: (*world).uninstall, to: values{servers: "a b c"}},
		{name: "upgrade without the record", from: "a b c", before: loseRecord, to: values{servers: "a b c"}},
		{name: "reinstall without the record", from: "a b c", to: values{servers: "a b c"}, before: func(w *world) {
			w.uninstall()
			loseRecord(w)
		}},
	}
}

func TestEveryInterruptionAndLostVolumeIsRecovered(t *testing.T) {
	for _, op := range operations() {
		t.Run(op.name, func(t *testing.T) {
			ids := slices.Concat(strings.Fields(op.from), without(op.to.ids(), strings.Fields(op.from)))
			recovered := map[string]bool{}
			losses := append([]string{"", strings.Join(ids, " ")}, ids...)
			for step, more := 1, true; more && !t.Failed(); step++ {
				more = false
				for _, lost := range losses {
					for _, reaction := range []string{"roll back", "repeat"} {
						inWorld(t, fmt.Sprintf("step %d, lose {%s}, %s", step, lost, reaction), func(_ *testing.T, w *world) {
							more = op.run(w, step, lost, reaction == "roll back", recovered)
						})
					}
				}
			}
		})
	}
}

// run reports whether the operation has as many steps.
func (op operation) run(w *world, step int, lost string, rollBack bool, recovered map[string]bool) bool {
	previous := op.setUp(w)
	reached := w.interrupt(step, func() {
		err := w.upgrade(op.to)
		require.True(w.t, err == nil || w.interrupted || op.to.crashes, "%v", err)
	})
	if len(strings.Fields(lost)) == 1 && w.volumes[lost] == nil { // it does not exist yet
		return reached
	}
	for id := range strings.FieldsSeq(lost) {
		w.loseVolume(id)
	}
	if lost != "" { // otherwise the next hook races with the pods that are starting
		w.settle()
	}
	harmless := lost == "" && op.lost == ""
	if rollBack && previous.servers != "" {
		possible := harmless && (w.record()[retiredKey] == "" || w.record().canUndoRestore())
		require.NoError(w.t, w.rollback(previous), "a failed rollback blocks all upgrades")
		if possible || w.record()[unfinishedKey] == "" {
			w.requireComplete(previous)
		}
	} else if err := w.upgrade(op.to); err == nil || (lost == "" && !op.to.crashes) {
		require.NoError(w.t, err)
		w.requireComplete(op.to)
	}
	w.settle()
	if len(strings.Fields(lost+" "+op.lost)) <= 1 && len(strings.Fields(op.from)) >= 3 && op.to.restore == "" {
		require.NotNil(w.t, w.serving(), "one lost volume must not call for a restore")
	}
	if state := w.String(); !recovered[state] { // most cases end in the same few states
		recovered[state] = true
		w.recoverAsDocumented(op)
	}
	return reached
}

// String describes the state on which a recovery depends, without the random ids of volumes.
func (w *world) String() string {
	d := w.record()
	state := []any{w.deployed, w.origins, sortedKeys(w.services), d}
	for _, id := range sortedKeys(w.volumes) {
		volume := w.volumes[id]
		if claimed := d[id+volumeSuffix]; claimed != "" {
			d[id+volumeSuffix] = strconv.FormatBool(claimed == volume.id)
		}
		state = append(state, id, volume.hasData, volume.peers, w.isUp(w.newest(), id), w.pods[id])
		if set := w.sets[id]; set != nil {
			state = append(state, set.template, set.annotations)
		}
	}
	if c := w.newest(); c != nil {
		state = append(state, sortedKeys(c.members), c.voters())
	}
	return fmt.Sprint(state...)
}

func (op operation) setUp(w *world) (deployed values) {
	if op.from != "" {
		require.NoError(w.t, w.upgrade(values{servers: op.from}))
	}
	w.loseVolume(op.lost)
	if op.before != nil {
		op.before(w)
	}
	w.fewestVoters = min(len(strings.Fields(op.from)), len(op.to.ids()))
	return w.deployed
}

// recoverAsDocumented gives new ids to the servers that are down, or restores a backup if there is no quorum. It then loses all
// volumes, to show that the history has left no server able to found.
func (w *world) recoverAsDocumented(op operation) {
	w.gradual = false
	v := values{servers: "x y z", restore: "backup"}
	if c := w.serving(); c != nil {
		kept := slices.DeleteFunc(w.record().active(), func(id string) bool { return !w.isUp(c, id) })
		v = values{storageClass: w.sets[kept[len(kept)-1]].storageClass}
		kept = slices.DeleteFunc(kept, func(id string) bool { return w.sets[id].storageClass != v.storageClass })
		v.servers = strings.Join(append(kept, "x", "y")[:3], " ")
	} else if op.from == "" { // a first installation has no backup, and starts again in a new namespace
		return
	}
	require.NoError(w.t, w.upgrade(v))
	w.requireComplete(v)
	for id := range w.volumes {
		w.loseVolume(id)
	}
	w.settle()
	require.Nil(w.t, w.serving())
}

func TestAnInterruptedRollbackCanBeRepeated(t *testing.T) {
	for _, to := range []values{{servers: "a b c d e"}, {servers: "d e f", restore: "backup"}} {
		for step, more := 1, true; more; step++ {
			more = false
			inWorld(t, fmt.Sprintf("%s, step %d", to.servers, step), func(t *testing.T, w *world) {
				previous := operation{from: "a b c", to: to}.setUp(w)
				if to.restore == "" {
					require.NoError(t, w.upgrade(to))
				} else {
					require.NoError(t, w.hooks(to).Prepare(t.Context()))
				}
				more = w.interrupt(step, func() { _ = w.rollback(previous) })
				require.NoError(t, w.rollback(previous))
				w.requireComplete(previous)
			})
		}
	}
}
