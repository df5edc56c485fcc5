package call

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/configfile"
	"github.com/weir-project/weir/internal/base/advice"
)

// ConfigFlags select and show the configuration of a server or agent.
type ConfigFlags struct {
	Config      string `placeholder:"FILE" help:"YAML file with a line NAME: VALUE for any of these flags. Variables such as WEIR_LOG_LEVEL override it, and flags override both ($WEIR_CONFIG)."`
	PrintConfig bool   `help:"Print the settings and where each comes from, and exit."`
	// Entries replaces the file in a supervised agent, so that it restarts with its supervisor's settings even if the file has changed.
	Entries string `hidden:"" name:"config-entries"`
}

// configuration is what the environment and the configuration file add to the command line of a server or agent. It is kong's resolver
// for the flags that the command line does not set.
type configuration struct {
	// Path is the file, which SIGHUP reads again, and entries is its content at startup.
	Path    string
	Entries []configfile.Entry
	// settings has the winning source of each flag that is set in the environment or the file, but not on the command line.
	settings map[string]setting
}

// setting is a flag's value from the environment or the configuration file.
type setting struct {
	values []string
	// origin is the variable, or FILE:LINE.
	origin string
	// value is the parsed form of values, or nil if there are none.
	value any
}

// Configurable reports whether the environment and the file may set a flag.
func Configurable(f *kong.Flag) bool {
	return !f.Hidden && f.Name != "config" && f.Name != "print-config"
}

// VariableOf returns the environment variable that sets a flag.
func VariableOf(f *kong.Flag) string {
	return "WEIR_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
}

func invalidConfig(format string, args ...any) *advice.Error {
	return CommandError(client.Invalid, "CONFIG_INVALID", format, args...)
}

// BeforeResolve is a kong hook that reads the environment and the configuration file.
func (*ConfigFlags) BeforeResolve(line *kong.Context, x *Call) error {
	given, command := FlagsGiven(line), line.Model.Children[0] // newParser has left out the other commands
	if err := x.Config.read(given, x.Env.Getenv("WEIR_CONFIG")); err != nil {
		return err
	}
	inFile, err := fileSettings(x.Config.Path, x.Config.Entries, command)
	if err != nil {
		return err
	}
	if x.Config.Path != "" && len(inFile) == 0 {
		x.holdNote("weir: %s contains no settings", x.Config.Path)
	}
	x.Config.settings = map[string]setting{}
	for _, f := range command.Flags {
		if err := x.choose(f, given[f.Name], inFile[f.Name]); err != nil {
			return err
		}
	}
	line.AddResolver(kong.ResolverFunc(x.Config.resolve))
	return nil
}

// read finds the configuration file, and reads it unless a supervisor has passed its entries.
func (c *configuration) read(given map[string]any, variable string) (err error) {
	path, ok := given["config"].(string)
	if !ok {
		path = variable
	}
	c.Path = ExpandHome(path)
	if entries, ok := given["config-entries"].(string); ok {
		return json.Unmarshal([]byte(entries), &c.Entries)
	}
	c.Entries, err = readEntries(c.Path)
	return err
}

func (c *configuration) resolve(_ *kong.Context, _ *kong.Path, f *kong.Flag) (any, error) {
	switch s := c.settings[f.Name]; {
	case s.value == nil:
		return nil, nil
	case f.IsSlice():
		var list []any // kong takes the elements of this type as they are, and would split a string again
		for _, element := range s.value.([]string) {
			list = append(list, element)
		}
		return list, nil
	default:
		return s.values[0], nil
	}
}

// FlagsGiven returns the values of the flags that are not left at their defaults, by name.
func FlagsGiven(line *kong.Context) map[string]any {
	given := map[string]any{}
	for _, step := range line.Path {
		if step.Flag != nil {
			given[step.Flag.Name] = line.FlagValue(step.Flag)
		}
	}
	return given
}

// choose applies the precedence to one flag, and reports a line of the file that loses.
func (x *Call) choose(f *kong.Flag, given any, inFile setting) (err error) {
	winner := inFile
	switch text := strings.TrimSpace(x.Env.Getenv(VariableOf(f))); {
	case given != nil:
		winner = setting{origin: "--" + f.Name, value: given}
	case text != "" && Configurable(f):
		values := []string{text}
		if f.IsSlice() && f.Tag.Sep == -1 { // paths, which may contain commas
			values = filepath.SplitList(text)
		}
		winner, err = newSetting(f, VariableOf(f), values)
		if err != nil {
			return err
		}
	}
	if inFile.value != nil && !reflect.DeepEqual(inFile.value, winner.value) {
		x.holdNote("weir: %s overrides %s in %s", winner.origin, f.Name, inFile.origin)
	}
	if given == nil && winner.value != nil {
		x.Config.settings[f.Name] = winner
	}
	return nil
}

func readEntries(path string) ([]configfile.Entry, error) {
	if path == "" {
		return nil, nil
	}
	entries, err := configfile.Read(path)
	if err != nil {
		return nil, invalidConfig("%v", err)
	}
	return entries, nil
}

// fileSettings checks the entries of a configuration file. Its relative paths start at its directory.
func fileSettings(path string, entries []configfile.Entry, command *kong.Node) (map[string]setting, error) {
	settings := map[string]setting{}
	for _, e := range entries {
		origin := fmt.Sprintf("%s:%d", path, e.Line)
		i := slices.IndexFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == e.Name && Configurable(f) })
		if i < 0 {
			return nil, invalidConfig("%s: unknown setting %q", origin, e.Name).
				Next("use a flag of %s --help, without the dashes", command.FullPath())
		}
		var values []string
		for _, value := range e.Values {
			value = ExpandHome(value)
			if pathPlaceholder.MatchString(command.Flags[i].PlaceHolder) && !filepath.IsAbs(value) {
				value = filepath.Join(filepath.Dir(path), value)
			}
			values = append(values, value)
		}
		s, err := newSetting(command.Flags[i], origin, values)
		if err != nil {
			return nil, err
		}
		settings[e.Name] = s
	}
	return settings, nil
}

var pathPlaceholder = regexp.MustCompile(`^(FILE|DIR)$`)

// newSetting parses values as the flag would, because kong's own error would name the flag instead of the origin. It splits the values
// of a list flag at commas, with or without spaces around them.
func newSetting(f *kong.Flag, origin string, values []string) (setting, error) {
	if f.IsSlice() && f.Tag.Sep == ',' {
		values = strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return strings.ContainsRune(", \t\n", r) })
	}
	s := setting{values: values, origin: origin}
	if len(values) > 1 && !f.IsSlice() {
		return s, invalidConfig("%s: %s is a list", origin, f.Name).Next("give one value")
	}
	target := reflect.New(f.Target.Type()).Elem()
	for _, value := range values {
		if f.Enum != "" && !f.EnumMap()[strings.ToLower(value)] {
			return s, invalidConfig("%s: %s: %q is not one of %s", origin, f.Name, value, strings.Join(f.EnumSlice(), ", "))
		}
		if err := checkNumber(target.Type(), value); err != nil {
			return s, invalidConfig("%s: %s: %v", origin, f.Name, err)
		}
		if err := f.Parse(kong.ScanAsType(kong.FlagValueToken, value), target); err != nil {
			return s, invalidConfig("%s: %s", origin, strings.TrimPrefix(err.Error(), "--"))
		}
		s.value = target.Interface()
	}
	return s, nil
}

// checkNumber applies to the built-in integer types, for which kong would read 010 as 8. The others, such as durations, parse themselves.
func checkNumber(t reflect.Type, value string) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if zero := reflect.Zero(t); t.PkgPath() == "" && (zero.CanInt() || zero.CanUint()) {
		return configfile.CheckInteger(value)
	}
	return nil
}

// noteOrigins tells where the settings that an error mentions come from, because errors speak of flags.
func (x *Call) noteOrigins(message string) {
	for _, name := range slices.Sorted(maps.Keys(x.Config.settings)) {
		s := x.Config.settings[name]
		words, _ := s.value.([]string)
		mentioned := slices.ContainsFunc(append([]string{"--" + name, fmt.Sprint(s.value)}, words...), func(word string) bool {
			return regexp.MustCompile(`(^|[ "])` + regexp.QuoteMeta(strings.ToValidUTF8(word, "")) + `($|[ ":;,])`).MatchString(message)
		})
		if mentioned {
			x.Note("  %s is set in %s", name, s.origin)
		}
	}
}

// PrintSettings prints the flags that are not left at their defaults, as a configuration file.
func (x *Call) PrintSettings() error {
	given := FlagsGiven(x.Line)
	for _, f := range x.Line.Flags() {
		value := given[f.Name]
		if value == nil || !Configurable(f) {
			continue
		}
		if _, isList := value.([]string); !isList {
			value = fmt.Sprint(value)
		}
		var text strings.Builder
		if err := PrintJSON(&text, value, ""); err != nil { // JSON is valid YAML
			return err
		}
		origin := cmp.Or(x.Config.settings[f.Name].origin, "--"+f.Name)
		if err := x.PrintLine("%s: %s # %s", f.Name, strings.TrimSpace(text.String()), origin); err != nil {
			return err
		}
	}
	return nil
}
