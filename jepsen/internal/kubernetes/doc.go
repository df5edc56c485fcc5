// Package kubernetes tests the Helm chart and the guides for Kubernetes. `make kubernetes-test` starts the cluster that they need.
package kubernetes
