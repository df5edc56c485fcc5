package hooks

import (
	"context"
	"net/http"
	"slices"
)

// The annotations that keep Helm and Argo CD from deleting an object that has left the manifest.
const (
	helmPolicy  = "helm.sh/resource-policy"
	argoOptions = "argocd.argoproj.io/sync-options"
)

// object is an item of a list. Only a StatefulSet has claim templates.
type object struct {
	Metadata metadata
	Spec     struct {
		VolumeClaimTemplates []struct {
			Spec struct {
				StorageClassName string
				Resources        Resources
			}
		}
	}
}

func (r *Release) path(kind, name string) string { return collection(r.Namespace, kind) + "/" + name }

func (r *Release) objects(ctx context.Context, kind, component string) ([]object, error) {
	selector := "app.kubernetes.io/name=weir,app.kubernetes.io/instance=" + r.Name + ",app.kubernetes.io/component=" + component
	return list[object](ctx, r.API, collection(r.Namespace, kind), selector)
}

// serverObjects returns the objects of one kind that belong to a single server, by its id.
func (r *Release) serverObjects(ctx context.Context, kind string) (map[string]object, error) {
	items, err := r.objects(ctx, kind, "server")
	byID := map[string]object{}
	for _, item := range items {
		if id := item.Metadata.Labels["weir/id"]; id != "" {
			byID[id] = item
		}
	}
	return byID, err
}

// protectServers keeps a server running when it leaves the values, until Finish has removed it from the cluster. Helm's annotation
// cannot be in the templates: an upgrade reads it from the live object, but `helm uninstall` reads it from the manifest.
func (r *Release) protectServers(ctx context.Context, ids []string) error {
	patch := map[string]metadata{"metadata": {Annotations: map[string]string{helmPolicy: "keep", argoOptions: "Prune=false"}}}
	for _, kind := range []string{"statefulsets", "services"} {
		found, err := r.serverObjects(ctx, kind)
		if err != nil {
			return err
		}
		for _, id := range ids {
			if item, exists := found[id]; !exists || item.Metadata.Annotations[helmPolicy] != "" {
				continue
			}
			if err := r.API.call(ctx, http.MethodPatch, r.path(kind, r.serverName(id)), patch, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteServersExcept deletes the StatefulSets and Services of all other servers, and keeps their claims.
func (r *Release) deleteServersExcept(ctx context.Context, kept []string) error {
	for _, kind := range []string{"statefulsets", "services"} {
		found, err := r.serverObjects(ctx, kind)
		if err != nil {
			return err
		}
		for id, item := range found {
			if slices.Contains(kept, id) {
				continue
			}
			if err := r.API.delete(ctx, r.path(kind, item.Metadata.Name)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Release) awaitStopped(ctx context.Context, ids []string) error {
	return r.await(ctx, func() (string, error) {
		pods, err := r.serverObjects(ctx, "pods")
		for _, id := range ids {
			if _, exists := pods[id]; exists {
				return "the pod of server " + id + " to stop; if its node is lost, delete it with --force", nil
			}
		}
		return "", err
	})
}

// deleteEarlierHooks ends the Jobs of earlier revisions. A tool without hooks runs a Job only if it does not exist yet, so this also
// lets it return to earlier values.
func (r *Release) deleteEarlierHooks(ctx context.Context) error {
	jobs, err := r.objects(ctx, "jobs", "hook")
	own := slices.IndexFunc(jobs, func(job object) bool { return job.Metadata.Name == r.Name+"-prepare-"+r.Revision })
	if own < 0 {
		return err
	}
	for _, job := range jobs {
		isEarlier := job.Metadata.CreationTimestamp.Before(jobs[own].Metadata.CreationTimestamp)
		if !isEarlier || job.Metadata.Name == r.Name+"-finish-"+r.Revision {
			continue
		}
		if err := r.API.delete(ctx, r.path("jobs", job.Metadata.Name)); err != nil {
			return err
		}
	}
	return nil
}
