//go:build !linux

package proctree

import (
	"context"

	"github.com/weir-project/weir/internal/base/advice"
)

var errPlatform = advice.Errorf("weir run needs Linux, because it cannot find all processes of a command elsewhere").
	Next("use a Linux container, or the Go package shards")

// Wrapper cannot be created on this platform.
type Wrapper struct{}

// NewWrapper always fails.
func NewWrapper(Namespaces) (*Wrapper, error) { return nil, errPlatform }

// UsesNamespaces returns false.
func (*Wrapper) UsesNamespaces() bool { return false }

// Run always fails.
func (*Wrapper) Run(context.Context, Command) error { return errPlatform }
