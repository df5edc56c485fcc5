// Package hooks does the work of the Helm chart in deploy/helm that templates cannot do. It issues and renews certificates, decides
// whether a server founds or joins the cluster, removes servers, and restarts pods one at a time.
//
// Each server has a StatefulSet of its own, because pods of one template cannot mount different Secrets. Kubernetes would restart
// all of those at once, so they are updated only when their pods are deleted. Every step can be repeated after a failure.
//
// Prepare validates the values, and writes them to the record (record.go). Helm then applies the objects, and Admit checks each
// server's pod against the record. Finish makes the cluster match the record.
package hooks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
)

// Spec is what the chart's values ask for.
type Spec struct {
	Namespace string `json:"namespace"`
	// Name begins the names of all objects.
	Name    string   `json:"name"`
	Servers []string `json:"servers"`
	Agents  []string `json:"agents"`
	// Storage, StorageClass and Resources are those of each server.
	Storage      Quantity  `json:"storage"`
	StorageClass string    `json:"storageClass"`
	Resources    Resources `json:"resources"`
	// RollbackSeconds limits Finish during a rollback.
	RollbackSeconds int `json:"rollbackSeconds"`
	// Restore is the backup from which a new set of servers begins, or empty.
	Restore string `json:"restore"`
	// Issues is false if the certificates come from the user or from cert-manager.
	Issues       bool          `json:"issues"`
	ValidDays    int           `json:"validDays"`
	Certificates []Certificate `json:"certificates"`
	TrustBundle  TrustBundle   `json:"trustBundle"`
}

// Certificate is one identity, and the Secret that holds its files.
type Certificate struct {
	Role      identity.Role `json:"role"`
	Name      string        `json:"name"`
	Namespace string        `json:"namespace"`
	Secret    string        `json:"secret"`
}

// ParseSpec reads the JSON that the chart passes.
func ParseSpec(text string) (spec Spec, err error) {
	if err := json.Unmarshal([]byte(text), &spec); err != nil || spec.Name == "" || len(spec.Servers) == 0 {
		return spec, errors.Join(errors.New("WEIR_CHART is missing or invalid; only the pods of the Helm chart can run this command"), err)
	}
	return spec, nil
}

// Cluster is the part of Weir's API that the chart uses.
type Cluster interface {
	Members(context.Context, *weirv1.ReadOptions) ([]*weirv1.MemberState, error)
	RemoveServer(context.Context, *weirv1.RemoveServerRequest) (*weirv1.ResponseHeader, error)
	Close()
}

// Release is one installation of the chart.
type Release struct {
	Spec

	// Revision is shared by the two hooks of one installation or upgrade, and by those of a rollback to it.
	Revision string
	API      *API
	Log      hclog.Logger
	// Connect returns a client of the cluster.
	Connect func(address string, files identity.Files) (Cluster, error)
	// VerifyBackup fails unless a file can be restored.
	VerifyBackup func(path string) error
}

func rejected(reason string, explanation advice.Message) error {
	return &client.Error{Class: client.Rejected, Reason: reason, Explanation: explanation}
}

func isRejection(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Class == client.Rejected
}

func (s *Spec) serviceAddress(service string, port int) string {
	return fmt.Sprintf("%s.%s.svc:%d", service, s.Namespace, port)
}

const (
	apiPort   = 7401
	raftPort  = 7421
	pollEvery = 250 * time.Millisecond
)

// await calls pending until it has nothing left to wait for, and logs each new thing that it names. It also repeats
// a call whose write has lost a race.
func (r *Release) await(ctx context.Context, pending func() (waitsFor string, err error)) error {
	for logged := ""; ; {
		waitsFor, err := pending()
		switch {
		case errors.Is(err, errConflict):
			waitsFor = "another process to finish writing"
		case err != nil && ctx.Err() != nil && logged != "":
			waitsFor = logged // it says more than the request that the deadline has interrupted
		case err != nil || waitsFor == "":
			return err
		}
		if waitsFor != logged {
			r.Log.Info("waiting", "for", waitsFor)
			logged = waitsFor
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("gave up waiting for %s: %w", waitsFor, ctx.Err())
		case <-time.After(pollEvery):
		}
	}
}
