package hooks

import (
	"context"
	"slices"
	"strings"
)

// The keys of the record. One that release 0.4.0 has stored has only the first four and the settings.
const (
	// serversKey lists every server that may be a member, including those that are joining or leaving.
	serversKey = "servers"
	// retiredKey lists the ids that cannot be used again. An id is added before the cluster is asked to remove it.
	retiredKey = "retired"
	// RestoringKey names the founder if it must restore the backup before its first start.
	RestoringKey = "restoring"
	// restoredKey has the backup of the last restore, for as long as the values name it.
	restoredKey = "restored"

	// wantedKey lists the servers that remain when the current change is complete.
	wantedKey = "wanted"
	// foundersKey lists the servers that may found the cluster. It is cleared once they have.
	foundersKey = "founders"
	// joinedKey lists the servers that have voted, and so must have data.
	joinedKey = "joined"
	// replacedKey lists the servers that a restore has stopped. They can return until the founder has claimed a volume.
	replacedKey = "replaced"
	// revisionKey identifies the hooks that own the current change.
	revisionKey = "revision"
	// unfinishedKey says what a rollback has left undone, since its hooks must not fail.
	unfinishedKey = "unfinished"

	// settingsSuffix follows an id in the key of that server's configuration file.
	settingsSuffix = ".yaml"
	// volumeSuffix follows a founder's id in the key that names the only volume on which it may found the cluster.
	volumeSuffix = ".volume"
)

// disabled is a configuration with which no release of the server starts, because it has neither peer nor join.
const disabled = "# This server is not part of the cluster.\n"

// record is the data of the ConfigMap NAME-servers. Whether a server founds the cluster or joins it cannot follow from the values,
// which a rollback or a reinstallation repeats. The record has that decision, and outlives the release, as the volumes do.
type record map[string]string

func (r *Release) loadRecord(ctx context.Context) (*stored[string], record, error) {
	object, err := load[string](ctx, r.API, "configmaps", r.Namespace, r.Name+"-servers")
	if err != nil {
		return nil, nil, err
	}
	return object, object.Data, nil
}

func (d record) list(key string) []string { return strings.Fields(d[key]) }

func (d record) has(key, id string) bool { return slices.Contains(d.list(key), id) }

func (d record) set(key string, ids []string) { d[key] = strings.Join(ids, " ") }

func (d record) add(key string, ids ...string) {
	d.set(key, append(d.list(key), without(ids, d.list(key))...))
}

func (d record) drop(key string, ids ...string) { d.set(key, without(d.list(key), ids)) }

// active returns the servers whose removal has not begun.
func (d record) active() []string { return without(d.list(serversKey), d.list(retiredKey)) }

func (d record) leaving() []string { return without(d.list(serversKey), d.list(wantedKey)) }

func (d record) disable(ids ...string) {
	for _, id := range ids {
		d[id+settingsSuffix] = disabled
	}
}

func (d record) isEnabled(id string) bool { return strings.HasPrefix(d[id+settingsSuffix], "peer: ") }

// founds reports whether a server's settings make it found a cluster if it has no data.
func (d record) founds(id string) bool {
	return d.isEnabled(id) && !strings.Contains(d[id+settingsSuffix], "\njoin: ")
}

// canUndoRestore reports whether a restore has been prepared, but its cluster cannot have run yet.
func (d record) canUndoRestore() bool {
	founder := d[RestoringKey]
	return d.has(foundersKey, founder) && d[founder+volumeSuffix] == ""
}

// writeSettings derives each server's configuration file from the lists. Release 0.4.0 left its founders able to found again. Its
// records list no founders, so this also repairs them.
func (s *Spec) writeSettings(d record) {
	join := "join: " + s.serviceAddress(s.Name, apiPort) + "\n"
	for _, id := range d.list(serversKey) {
		switch {
		case d.has(foundersKey, id):
			d[id+settingsSuffix] = "peer: " + s.peers(d.list(foundersKey)...) + "\n"
		case d.founds(id): // it keeps its peers, because a founder warns if they change
			d[id+settingsSuffix] += join
		case !d.isEnabled(id):
			d[id+settingsSuffix] = "peer: " + s.peers(id) + "\n" + join
		}
	}
	d.disable(without(d.list(retiredKey), d.list(serversKey))...)
	if !d.has(foundersKey, d[RestoringKey]) {
		d[RestoringKey] = ""
		d[replacedKey] = ""
	}
}

func (s *Spec) serverName(id string) string { return s.Name + "-server-" + id }

func (s *Spec) peers(ids ...string) string {
	peers := make([]string, len(ids))
	for i, id := range ids {
		peers[i] = id + "=" + s.serviceAddress(s.serverName(id), raftPort) + "=" + s.serviceAddress(s.serverName(id), apiPort)
	}
	return strings.Join(peers, ",")
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(id string) bool { return slices.Contains(others, id) })
}

func common(list, others []string) []string { return without(list, without(list, others)) }
