package hooks

import (
	"maps"
	"strings"

	"github.com/weir-project/weir/internal/base/advice"
)

// plan returns the record that the values ask for, or rejects them. It changes nothing.
func (s *Spec) plan(current record, found *inventory, rollback bool) (record, error) {
	next := maps.Clone(current)
	if replaced := next.list(replacedKey); next.canUndoRestore() && len(common(s.Servers, replaced)) > 0 {
		next.set(serversKey, replaced)
		next.drop(retiredKey, replaced...)
		next[foundersKey] = ""
		next[restoredKey] = s.Restore
	}
	allNew := len(common(s.Servers, next.list(serversKey))) == 0
	restores := !rollback && s.Restore != "" && (allNew || s.Restore != next[restoredKey])
	if err := s.checkServers(next, found, restores); err != nil {
		return nil, err
	}
	if err := s.checkStorage(found); err != nil {
		return nil, err
	}
	switch {
	case restores:
		s.planRestore(next)
	case next[serversKey] != "":
	case found.hasIssued || rollback:
		return nil, rejected("CHART_RECORD_LOST", advice.Sayf("this release has had a cluster, but its volumes and the ConfigMap %s-servers are gone", s.Name).
			Next("restore a backup; or, to found an empty cluster, stop all workers, delete the Secret %s-operator-admin, and install again", s.Name))
	default:
		next.set(foundersKey, s.Servers)
	}
	next.add(serversKey, s.Servers...)
	next.set(wantedKey, s.Servers)
	next[restoredKey] = s.Restore
	next[unfinishedKey] = ""
	if restores || rollback { // a restore frees the quota of the old servers first
		return next, nil
	}
	return next, s.checkQuotas(found)
}

func (s *Spec) planRestore(d record) {
	if !d.canUndoRestore() {
		d.set(replacedKey, d.list(serversKey))
	}
	d.add(retiredKey, d.list(serversKey)...)
	d[serversKey] = ""
	d[foundersKey] = s.Servers[0]
	d[RestoringKey] = s.Servers[0]
}

func (s *Spec) checkServers(d record, found *inventory, restores bool) error {
	invalid := func(problem, next string) error {
		return rejected("CHART_SERVERS_INVALID", advice.With(problem, next).Because("the servers are {%s}", strings.Join(d.active(), ",")))
	}
	current := d.list(serversKey)
	kept := common(s.Servers, current)
	reused := common(s.Servers, d.list(retiredKey))
	switch {
	case len(reused) > 0:
		return invalid("server "+reused[0]+" has been removed, and its id cannot be used again", "list the current servers, or choose a new id")
	case restores && len(kept) > 0:
		return invalid("a restore needs new ids for all servers", "replace the whole list, or clear backup.restore")
	case !restores && len(kept) == 0 && len(current) > 0 && s.withOtherStorage(found, current) == "":
		return invalid("the values keep none of the servers", "keep at least one, or restore a backup")
	case restores && len(s.Servers) == 2, !restores && len(current) == 1 && len(s.Servers)-len(kept) == 1:
		return invalid("a single server lets new ones vote only if there are at least two", "list three servers")
	default:
		return nil
	}
}

// checkStorage rejects what Kubernetes would reject only after Helm has applied the other objects.
func (s *Spec) checkStorage(found *inventory) error {
	id := s.withOtherStorage(found, s.Servers)
	if id == "" {
		return nil
	}
	return rejected("CHART_STORAGE_IMMUTABLE", advice.Sayf("server.storage and server.storageClass cannot change for the existing server %s", id).
		Next("keep the previous values, or give all servers new ids in the same upgrade; "+
			"if the cluster has never run, discard it as in docs/operate/kubernetes.md#uninstall"))
}

// withOtherStorage returns one of the servers whose claim template differs from the values, or an empty id.
func (s *Spec) withOtherStorage(found *inventory, ids []string) string {
	for _, id := range ids {
		for _, claim := range found.sets[id].Spec.VolumeClaimTemplates {
			if claim.Spec.StorageClassName != s.StorageClass || claim.Spec.Resources.Requests["storage"] != s.Storage {
				return id
			}
		}
	}
	return ""
}
