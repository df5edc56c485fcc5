//go:build race && !full

package oneprocessor

import "runtime"

func init() { runtime.GOMAXPROCS(1) } //nolint:gochecknoinits // tests import this package for its side effect
