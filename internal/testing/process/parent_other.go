//go:build !linux

package process

import "os/exec"

// dieWithParent does nothing, because only Linux has the means. Elsewhere a child outlives a parent that is killed.
func dieWithParent(*exec.Cmd) {}
