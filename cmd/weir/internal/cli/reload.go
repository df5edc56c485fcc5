package cli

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

// reloadOnHangup reloads the configuration at every SIGHUP, until stop is called. The signal stays handled afterwards,
// because its default action would kill a process that is about to exit with a meaningful status.
func (p *process) reloadOnHangup(x *call) (stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	stopped := make(chan struct{})
	go func() {
		for {
			select {
			case <-hangups:
				p.reload(x)
			case <-stopped:
				return
			}
		}
	}()
	return func() { close(stopped) }
}

// reload applies the log level from the configuration file, and names the changed settings that need a restart. Certificates
// need no action here: identity.Store compares their files twice a second, with or without a signal.
func (p *process) reload(x *call) {
	command := x.line.Model.Children[0] // newParser has left out the others
	inFile, err := readSettings(p.LoadedConfig, command)
	if err != nil {
		x.log.Print(hclog.Error, reloadMessage("reload failed, so the previous settings stay in use: %s", err))
		return
	}
	var needRestart []string
	given := flagsGiven(x.line)
	for _, f := range command.Flags {
		if !p.fileDecides(f, given) {
			continue
		}
		value, _ := inFile[f.Name].parse() // readSettings has reported any error
		switch {
		case f.Name == "log-level" && value == nil:
			x.log.SetLevel(f.Default)
		case f.Name == "log-level":
			x.log.SetLevel(fmt.Sprint(value))
		case !reflect.DeepEqual(value, given[f.Name]):
			needRestart = append(needRestart, f.Name)
		}
	}
	x.log.Print(hclog.Info, reloadMessage("reloaded; the log level is %s", x.log.Level()))
	if len(needRestart) > 0 {
		x.log.Print(hclog.Warn, reloadMessage("restart the process to apply the changes to %s", strings.Join(needRestart, ", ")))
	}
}

// fileDecides reports whether a setting follows the configuration file, because no flag or variable overrides it.
func (p *process) fileDecides(f *kong.Flag, given map[string]any) bool {
	if p.LoadedConfig == "" || !configurable(f) {
		return false
	}
	return given[f.Name] == nil || strings.HasPrefix(p.Origin[f.Name], p.LoadedConfig+":")
}

func reloadMessage(format string, args ...any) string {
	return terminal.Sprintf("weir: hangup: "+format, args...)
}
