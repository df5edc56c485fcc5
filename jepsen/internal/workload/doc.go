// Package workload generates concurrent scheduling requests and change log traffic. It does not check responses.
//
// Requests depend on the seed and on the observed cluster state, so a rerun is similar but not identical. A duplicate
// request has the same id and body as the original.
package workload
