// Package workload generates concurrent scheduling requests and change log traffic. It does not check responses.
//
// Requests depend on the seed and on the observed cluster state, so a rerun is similar but not identical. A duplicate
// request has the same id and body as the original.
//
// This package is part of Weir's test harness and is not meant for users. It is importable for compatibility only.
package workload
