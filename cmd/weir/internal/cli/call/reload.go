package call

import (
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"
	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/cmd/weir/internal/terminal"
)

// ReloadOnHangup reloads the configuration at every SIGHUP, until stop is called. The signal stays handled afterwards,
// because its default action would kill a process that is about to exit with a meaningful status.
func (x *Call) ReloadOnHangup() (stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	stopped := make(chan struct{})
	go func() {
		for {
			select {
			case <-hangups:
				x.reload()
			case <-stopped:
				return
			}
		}
	}()
	return func() { close(stopped) }
}

// reload applies the log level from the configuration file, and names the changed settings that need a restart. Certificates
// need no action here: identity.Store compares their files twice a second, with or without a signal.
func (x *Call) reload() {
	command := x.Line.Model.Children[0] // newParser has left out the others
	var inFile map[string]setting
	entries, err := readEntries(x.Config.Path)
	if err == nil {
		inFile, err = fileSettings(x.Config.Path, entries, command)
	}
	if err != nil {
		x.Log.Print(hclog.Error, reloadMessage("reload failed, so the previous settings stay in use: %s", err))
		return
	}
	var needRestart []string
	given := FlagsGiven(x.Line)
	for _, f := range command.Flags {
		if !x.Config.fileDecides(f, given) {
			continue
		}
		switch value := inFile[f.Name].value; {
		case f.Name == "log-level" && value == nil:
			x.Log.SetLevel(f.Default)
		case f.Name == "log-level":
			x.Log.SetLevel(fmt.Sprint(value))
		case !reflect.DeepEqual(value, given[f.Name]):
			needRestart = append(needRestart, f.Name)
		}
	}
	x.Log.Print(hclog.Info, reloadMessage("reloaded; the log level is %s", x.Log.Level()))
	if len(needRestart) > 0 {
		x.Log.Print(hclog.Warn, reloadMessage("restart the process to apply the changes to %s", strings.Join(needRestart, ", ")))
	}
}

// fileDecides reports whether a setting follows the configuration file, because no flag or variable overrides it.
func (c *configuration) fileDecides(f *kong.Flag, given map[string]any) bool {
	if c.Path == "" || !Configurable(f) {
		return false
	}
	return given[f.Name] == nil || strings.HasPrefix(c.settings[f.Name].origin, c.Path+":")
}

func reloadMessage(format string, args ...any) string {
	return terminal.Sprintf("weir: hangup: "+format, args...)
}
