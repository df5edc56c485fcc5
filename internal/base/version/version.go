// Package version reports the version of the running binary.
package version

import (
	_ "embed"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
)

// number is the version of this source tree. It is in a file so that deploy/packages/version can read it too.
//
//go:embed VERSION
var number string

const modulePath = "github.com/weir-project/weir"

// release is set by the linker for packages and images, which may be built without Git.
var release string //nolint:gochecknoglobals // the linker can set only a variable

// pseudoVersion matches what the go command derives from a commit without a tag, such as v0.0.0-20261229021500-0123456789ab.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// String returns the version of the package, else the Git tag that was built, else the number of the source tree. That number
// is followed by the commit if the go command has recorded one, as in v0.8.0-dev+0123456789ab.
func String() string {
	module := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		module = info.Main.Version
	}
	return choose(release, module, "v"+strings.TrimSpace(number))
}

// OfLibrary returns the version of Weir's code in the running binary, which may be an application that only imports it.
func OfLibrary() string { return ofLibrary() }

var ofLibrary = sync.OnceValue(func() string { //nolint:gochecknoglobals // a constant
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Main.Path == modulePath {
		return String()
	}
	imported := ""
	for _, dep := range info.Deps {
		if dep.Path == modulePath && dep.Replace == nil {
			imported = dep.Version
		}
	}
	return choose("", imported, "v"+strings.TrimSpace(number))
})

func choose(linked, module, tree string) string {
	commit := pseudoVersion.FindStringSubmatch(module)
	switch {
	case linked != "":
		return linked
	case commit != nil:
		return tree + "+" + commit[1] + strings.ReplaceAll(commit[2], "+", ".")
	case module == "" || module == "(devel)":
		return tree
	default:
		return module
	}
}
