package hooks

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"
)

// API calls Kubernetes. The chart needs a few kinds of objects, which does not justify linking client-go into every server.
type API struct {
	URL    string
	Client *http.Client
	// TokenFile is read for each request, because the kubelet replaces it. Without one, requests are anonymous.
	TokenFile string
}

// InCluster returns the API of the cluster in which the process runs.
func InCluster(host, port string) (*API, error) {
	const account = "/var/run/secrets/kubernetes.io/serviceaccount/"
	ca, err := os.ReadFile(account + "ca.crt")
	if err != nil {
		return nil, fmt.Errorf("this process has no service account of Kubernetes: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	return &API{
		URL:    "https://" + net.JoinHostPort(host, port),
		Client: &http.Client{Transport: transport, Timeout: 30 * time.Second}, TokenFile: account + "token",
	}, nil
}

// metadata has the fields of every object that the chart uses.
type metadata struct {
	Name              string            `json:"name,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	Generation        int64             `json:"generation,omitempty"`
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
	CreationTimestamp time.Time         `json:"creationTimestamp,omitzero"`
	DeletionTimestamp string            `json:"deletionTimestamp,omitempty"`
}

var (
	errNotFound = errors.New("not found")
	errConflict = errors.New("changed by another process")
)

// collection returns the path of the objects of one kind, such as "secrets".
func collection(namespace, kind string) string {
	group := "/api/v1"
	switch kind {
	case "statefulsets":
		group = "/apis/apps/v1"
	case "jobs":
		group = "/apis/batch/v1"
	case budgets:
		group = "/apis/policy/v1"
	}
	return group + "/namespaces/" + namespace + "/" + kind
}

// call sends in, unless it is nil, and decodes the response into out, unless that is nil.
func (a *API) call(ctx context.Context, method, path string, in, out any) error {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, a.URL+path, &body)
	if err != nil {
		return err
	}
	if err := a.authorize(request); err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := a.Client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // it is only read
	switch {
	case response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s %s: %w", method, path, errNotFound)
	case response.StatusCode == http.StatusConflict:
		return fmt.Errorf("%s %s: %w", method, path, errConflict)
	case response.StatusCode/100 != 2:
		var status struct{ Message string }
		_ = json.NewDecoder(io.LimitReader(response.Body, 1<<16)).Decode(&status) // the code says enough without it
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, status.Message)
	case out == nil:
		return nil
	default:
		return json.NewDecoder(response.Body).Decode(out)
	}
}

func (a *API) authorize(request *http.Request) error {
	if a.TokenFile == "" {
		return nil
	}
	token, err := os.ReadFile(a.TokenFile)
	request.Header.Set("Authorization", "Bearer "+string(bytes.TrimSpace(token)))
	return err
}

// delete also deletes the object's pods, which a Job would otherwise leave running.
func (a *API) delete(ctx context.Context, path string) error {
	return ignoreNotFound(a.call(ctx, http.MethodDelete, path+"?propagationPolicy=Background", nil, nil))
}

func list[T any](ctx context.Context, a *API, collection, selector string) ([]T, error) {
	var found struct{ Items []T }
	err := a.call(ctx, http.MethodGet, collection+"?labelSelector="+url.QueryEscape(selector), nil, &found)
	return found.Items, ignoreNotFound(err)
}

func ignoreNotFound(err error) error {
	if errors.Is(err, errNotFound) {
		return nil
	}
	return err
}

// stored is a Secret, whose values are bytes, or a ConfigMap, whose values are strings.
type stored[V []byte | string] struct {
	Metadata metadata     `json:"metadata"`
	Data     map[string]V `json:"data"`

	collection string
}

// load returns an object without a resource version if none exists. kind is "secrets" or "configmaps".
func load[V []byte | string](ctx context.Context, a *API, kind, namespace, name string) (*stored[V], error) {
	s := &stored[V]{Metadata: metadata{Name: name}, Data: map[string]V{}, collection: collection(namespace, kind)}
	if err := a.call(ctx, http.MethodGet, s.collection+"/"+name, nil, s); err != nil && !errors.Is(err, errNotFound) {
		return nil, err
	}
	return s, nil
}

// save sets the keys in Data, and keeps everything else. It fails if someone else has written the object since it was loaded.
func (s *stored[V]) save(ctx context.Context, a *API) error {
	if s.Metadata.ResourceVersion == "" {
		return a.call(ctx, http.MethodPost, s.collection, s, s)
	}
	patch := &stored[V]{Metadata: metadata{ResourceVersion: s.Metadata.ResourceVersion}, Data: s.Data}
	return a.call(ctx, http.MethodPatch, s.collection+"/"+s.Metadata.Name, patch, s)
}
