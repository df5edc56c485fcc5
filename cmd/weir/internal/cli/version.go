package cli

import (
	"runtime/debug"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/internal/base/version"
)

type versionFlag bool

// BeforeReset runs before kong requires a command, as its --help does.
func (versionFlag) BeforeReset(x *call.Call, parser *kong.Kong) error {
	if err := (&versionCmd{}).Run(x); err != nil {
		return err
	}
	parser.Exit(0)
	return nil
}

type versionCmd struct{}

// Run prints the version, the commit if it is known, and the Go version.
func (c *versionCmd) Run(x *call.Call) error {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return call.Failed("this binary was built without version information")
	}
	revision, changed := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = ", changed"
		}
	}
	if revision != "" {
		revision = " " + revision[:min(12, len(revision))] + changed
	}
	return x.PrintLine("weir %s%s %s", version.String(), revision, info.GoVersion)
}
