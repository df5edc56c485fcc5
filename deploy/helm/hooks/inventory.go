package hooks

import (
	"context"
	"maps"
	"slices"
)

// inventory is what the namespace holds before a change, apart from the record.
type inventory struct {
	// sets and claims are those of the servers, by id.
	sets, claims map[string]object
	quotas       []quota
	// hasIssued is set if the chart has issued a certificate. An installation does that only after it has written the record.
	hasIssued bool
}

func (r *Release) takeInventory(ctx context.Context) (_ *inventory, err error) {
	found := &inventory{}
	found.sets, err = r.serverObjects(ctx, "statefulsets")
	if err != nil {
		return nil, err
	}
	found.claims, err = r.serverObjects(ctx, "persistentvolumeclaims")
	if err != nil {
		return nil, err
	}
	found.quotas, err = list[quota](ctx, r.API, collection(r.Namespace, "resourcequotas"), "")
	if err != nil {
		return nil, err
	}
	admin, err := r.adminSecret(ctx)
	if err != nil {
		return nil, err
	}
	found.hasIssued = r.Issues && len(admin.Data[certKey]) > 0
	return found, nil
}

// earlierServers returns the servers of a cluster whose record has been lost. That an object exists proves nothing, because a
// tool without hooks creates the StatefulSets of a first installation while the first hook starts.
func (i *inventory) earlierServers() []string {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(i.sets)), func(id string) bool {
		annotations := i.sets[id].Metadata.Annotations
		fromRelease040 := annotations[argoOptions] == ""
		return annotations[helmPolicy] == "" && !fromRelease040
	})
	if len(ids) > 0 { // further claims belong to removed servers
		return ids
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(i.claims)), func(id string) bool {
		set, exists := i.sets[id]
		return exists && !i.claims[id].Metadata.CreationTimestamp.Before(set.Metadata.CreationTimestamp)
	})
}
