// Stored prints what the chart's hooks store in Kubernetes during an installation, a change of the servers and a restore.
//
// `make compatibility` compares its output with that of the newest release's copy, so the steps must keep their names and values.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/deploy/helm/hooks"
	"github.com/weir-project/weir/internal/base/identity"
)

// spec is the variable WEIR_CHART, without the servers and the backup to restore.
const spec = `{"namespace": "ns", "name": "weir", "servers": %s, "restore": %q, "issues": true, "validDays": 90, "certificates": [
	{"role": "operator", "name": "admin", "namespace": "ns", "secret": "weir-operator-admin"},
	{"role": "worker", "name": "outbox", "namespace": "apps", "secret": "weir-worker-outbox"}]}`

func main() {
	stored := objects{}
	for _, step := range []struct{ name, servers, restore string }{
		{"an installation", `["a", "b"]`, ""},
		{"a change of the servers", `["b", "c"]`, ""},
		{"a restore", `["x", "y", "z"]`, "/backup/weir.backup"},
	} {
		if err := runHooks(context.Background(), stored, step.name, fmt.Sprintf(spec, step.servers, step.restore)); err != nil {
			log.Fatalf("%s: %v", step.name, err)
		}
	}
}

func runHooks(ctx context.Context, stored objects, step, text string) error {
	parsed, err := hooks.ParseSpec(text)
	if err != nil {
		return err
	}
	api := &kubernetes{stored: stored}
	release := &hooks.Release{
		Spec: parsed, Log: hclog.NewNullLogger(),
		API: &hooks.API{Client: &http.Client{Transport: api}, TokenFile: os.DevNull},
		Connect: func(string, identity.Files) (hooks.Cluster, error) {
			return settledCluster{servers: parsed.Servers}, nil
		},
		VerifyBackup: func(string) error { return nil },
	}
	if err := release.Prepare(ctx); err != nil {
		return err
	}
	stored.print("the first hook of " + step)
	api.started = true
	err = release.Finish(ctx)
	stored.print(step)
	return err
}

// settledCluster has exactly the servers of the values, so each change is complete at once.
type settledCluster struct {
	hooks.Cluster
	servers []string
}

func (c settledCluster) Members(context.Context, *weirv1.ReadOptions) (members []*weirv1.MemberState, _ error) {
	for _, id := range c.servers {
		members = append(members, &weirv1.MemberState{Id: id, Address: id, Voter: true, CaughtUp: true})
	}
	return members, nil
}

func (settledCluster) Close() {}

// objects has the Secrets and ConfigMaps that were created, by their paths.
type objects map[string]*object

type object struct {
	Metadata struct {
		Name            string `json:"name"`
		ResourceVersion string `json:"resourceVersion"`
	} `json:"metadata"`
	Data map[string]string `json:"data"`
}

// kubernetes is an API of Kubernetes in memory. Once it has started the pods, they are all ready and up to date.
type kubernetes struct {
	stored  objects
	started bool
}

func (k *kubernetes) RoundTrip(request *http.Request) (*http.Response, error) {
	response, at, sent := httptest.NewRecorder(), request.URL.Path, &object{}
	if request.ContentLength > 0 {
		if err := json.NewDecoder(request.Body).Decode(sent); err != nil {
			return nil, err
		}
	}
	if request.Method == http.MethodPost {
		at = path.Join(at, sent.Metadata.Name)
		sent.Metadata.ResourceVersion = "1"
		k.stored[at] = sent
	}
	if kind := path.Base(path.Dir(at)); (kind == "pods" || kind == "statefulsets") && k.started {
		_, err := response.WriteString(`{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`)
		return response.Result(), err
	}
	found, exists := k.stored[at]
	if !exists {
		response.WriteHeader(http.StatusNotFound)
		return response.Result(), nil
	}
	maps.Copy(found.Data, sent.Data)
	err := json.NewEncoder(response).Encode(found)
	return response.Result(), err
}

// print leaves out the values of Secrets, which are random.
func (o objects) print(step string) {
	for at, found := range o {
		for key, value := range found.Data {
			if path.Base(path.Dir(at)) == "secrets" {
				fmt.Printf("%s has the key %s\n", at, key)
			} else {
				fmt.Printf("after %s, %s has %s=%q\n", step, at, key, value)
			}
		}
	}
}
