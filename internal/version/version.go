// Package version reports the version of the running binary.
package version

import (
	"cmp"
	"runtime/debug"
)

// release is set by the linker for packages and images, which may be built without Git.
var release string

// String returns the version of the package, else the one that the go command took from the module or from Git.
func String() string {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Version
	}
	return cmp.Or(release, module, "(devel)")
}
