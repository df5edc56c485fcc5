package hooks

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/stretchr/testify/require"
)

// modelAPI is the world's Kubernetes API.
type modelAPI struct {
	*world
	// forHook is set if the requests end with an interruption.
	forHook bool
}

type fields = map[string]any

func (a modelAPI) RoundTrip(request *http.Request) (*http.Response, error) {
	if a.forHook && (a.interrupted || (request.Method != http.MethodGet && a.isInterrupted())) {
		return nil, errInterrupted
	}
	_, path, _ := strings.Cut(request.URL.Path, "/namespaces/ns/")
	kind, name, _ := strings.Cut(path, "/")
	id := strings.TrimSuffix(strings.TrimPrefix(name, "w-server-"), "-0")
	var sent stored[string]
	if request.ContentLength > 0 {
		require.NoError(a.t, json.NewDecoder(request.Body).Decode(&sent))
	}
	response := httptest.NewRecorder()
	var body any
	status := http.StatusOK
	switch {
	case kind == "secrets" || kind == "configmaps":
		body, status = a.store(request.Method, name+sent.Metadata.Name, &sent)
	case kind == "poddisruptionbudgets":
		if a.evictionsBlocked && request.Method == http.MethodPost {
			status = http.StatusConflict
		}
		a.evictionsBlocked = request.Method == http.MethodPost
	case request.Method == http.MethodDelete:
		a.delete(kind, id)
	case request.Method == http.MethodPatch:
		maps.Copy(a.owned(kind)[id].annotations, sent.Metadata.Annotations)
	case name == "":
		body = fields{"items": a.list(kind)}
	case a.describe(kind, id) == nil:
		status = http.StatusNotFound
	default:
		body = a.describe(kind, id)
	}
	response.WriteHeader(status)
	err := json.NewEncoder(response).Encode(body)
	return response.Result(), err
}

func (w *world) store(method, name string, sent *stored[string]) (body any, status int) {
	found := w.stored[name]
	switch {
	case found == nil && method != http.MethodPost:
		return nil, http.StatusNotFound
	case found == nil:
		w.put(name, sent.Data)
	case method == http.MethodGet:
	case sent.Metadata.ResourceVersion != found.Metadata.ResourceVersion:
		return nil, http.StatusConflict
	default:
		maps.Copy(found.Data, sent.Data)
		found.Metadata.ResourceVersion += "1"
	}
	return w.stored[name], http.StatusOK
}

func (w *world) put(name string, data map[string]string) {
	w.stored[name] = &stored[string]{Metadata: metadata{Name: name, ResourceVersion: "1"}, Data: data}
}

func (w *world) owned(kind string) map[string]*modelObject {
	if kind == "services" {
		return w.services
	}
	return w.sets
}

func (w *world) delete(kind, id string) {
	c := w.serving()
	if kind != "pods" {
		votes := c != nil && c.members[id] != nil && c.members[id].voter && c.members[id].volume == w.volumes[id]
		require.False(w.t, votes && w.record().isEnabled(id), "one of the %s of the voter %s was deleted", kind, id)
		delete(w.owned(kind), id)
		return
	}
	delete(w.pods, id)
	if c != nil && len(c.voters()) > 2 {
		require.NotNil(w.t, w.serving(), "the restart of %s has cost the quorum", id)
	}
}

func (w *world) list(kind string) (items []any) {
	var ids []string
	switch kind {
	case "resourcequotas":
		return w.quotas
	case "statefulsets", "services":
		ids = sortedKeys(w.owned(kind))
	case "persistentvolumeclaims":
		ids = sortedKeys(w.volumes)
	case "pods":
		w.tick() // the hook is waiting for pods to stop
		ids = sortedKeys(w.pods)
	}
	for _, id := range ids {
		items = append(items, w.describe(kind, id))
	}
	return items
}

// describe returns nil if the object does not exist.
func (w *world) describe(kind, id string) fields {
	meta := metadata{Name: "w-server-" + id, Labels: map[string]string{"weir/id": id}}
	pod, owned := w.pods[id], w.owned(kind)[id]
	switch {
	case kind == "persistentvolumeclaims":
		return fields{"metadata": meta}
	case kind == "pods" && pod != nil:
		meta.Labels["controller-revision-hash"] = fmt.Sprint(pod.template)
		ready := condition{Type: "Ready"}
		if w.isUp(w.serving(), id) {
			ready.Status = "True"
		}
		var admit containerStatus
		admit.State.Terminated.Message = pod.failure
		return fields{"metadata": meta, "status": fields{"conditions": []any{ready}, "initContainerStatuses": []any{admit}}}
	case kind != "pods" && owned != nil:
		meta.Annotations = owned.annotations
		meta.CreationTimestamp = owned.created
		const spec = `{"volumeClaimTemplates": [{"spec": {"storageClassName": %q}}]}`
		return fields{
			"metadata": meta, "status": fields{"updateRevision": fmt.Sprint(owned.template)},
			"spec": json.RawMessage(fmt.Sprintf(spec, owned.storageClass)),
		}
	default:
		return nil
	}
}
