package cli

import (
	"fmt"
	"maps"
	"os"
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

// configFlags select and show the configuration of a server or agent.
type configFlags struct {
	Config      string `placeholder:"FILE" help:"YAML file with a line NAME: VALUE for any of these flags. Variables such as WEIR_LOG_LEVEL override it, and flags override both ($WEIR_CONFIG)."`
	PrintConfig bool   `help:"Print the settings and where each comes from, and exit."`
	// Origin records where a flag came from. It is a flag itself, so that a supervised agent learns it too.
	Origin map[string]string `hidden:"" mapsep:"none"`
	// LoadedConfig is the file that the settings were read from, which SIGHUP reads again.
	LoadedConfig string `hidden:""`
}

// setting is a flag's value from the environment or the configuration file.
type setting struct {
	flag   *kong.Flag
	values []string
	// origin is the flag, the variable, or FILE:LINE.
	origin string
}

// configurable reports whether the environment and the file may set a flag.
func configurable(f *kong.Flag) bool {
	return !f.Hidden && f.Name != "config" && f.Name != "print-config"
}

func variableOf(f *kong.Flag) string {
	return "WEIR_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
}

func invalidConfig(format string, args ...any) *advice.Error {
	return commandError(client.Invalid, "CONFIG_INVALID", format, args...)
}

// configure adds the settings from the environment and the configuration file to the command line of a server or agent.
// Kong's own resolvers would rank the file above the environment, and cannot name a line.
func (x *call) configure() error {
	if len(x.args) == 0 || x.args[0] != "server" && x.args[0] != "agent" {
		return nil
	}
	parser, err := newParser(x, x.args)
	if err != nil {
		return fmt.Errorf("commands: %w", err)
	}
	line, err := kong.Trace(parser, x.args)
	if err != nil || line.Error != nil {
		return nil //nolint:nilerr // parsing reports it
	}
	given := flagsGiven(line)
	if given["help"] != nil || given["version"] != nil {
		return nil
	}
	path := x.env.Getenv("WEIR_CONFIG")
	if value, ok := given["config"].(string); ok {
		path = value
	}
	command := parser.Model.Children[0] // newParser has left out the others
	inFile, err := readSettings(expandHome(path), command)
	if err != nil {
		return err
	}
	if path != "" && len(inFile) == 0 {
		x.holdNote("weir: %s contains no settings", path)
	}
	var flags []string
	for _, f := range command.Flags {
		s, err := x.choose(f, given[f.Name], inFile[f.Name])
		if err != nil {
			return err
		}
		flags = append(flags, s.asFlags()...)
	}
	x.args = slices.Concat(x.args[:1], flags, x.args[1:])
	if path != "" {
		// A supervised agent restarts with these settings, even if the file has changed.
		x.args = append(x.args, "--config=", "--loaded-config="+expandHome(path))
	}
	return nil
}

func (s setting) asFlags() (args []string) {
	for _, value := range s.values {
		args = append(args, "--"+s.flag.Name+"="+value)
	}
	if args != nil {
		args = append(args, "--origin="+s.flag.Name+"="+s.origin)
	}
	return args
}

// flagsGiven returns the values of the flags on a command line, by name.
func flagsGiven(line *kong.Context) map[string]any {
	given := map[string]any{}
	for _, step := range line.Path {
		if step.Flag != nil {
			given[step.Flag.Name] = line.FlagValue(step.Flag)
		}
	}
	return given
}

// choose applies the precedence to one flag. The result has no values if the command line or the default decides.
func (x *call) choose(f *kong.Flag, given any, inFile setting) (s setting, err error) {
	switch text := strings.TrimSpace(x.env.Getenv(variableOf(f))); {
	case given != nil:
		s = setting{flag: f, origin: "--" + f.Name}
	case text != "" && configurable(f):
		s = newSetting(f, variableOf(f), []string{text})
		if f.IsSlice() && f.Tag.Sep == -1 { // paths, which may contain commas
			s.values = filepath.SplitList(text)
		}
		given, err = s.parse()
		if err != nil {
			return s, err
		}
	default:
		return inFile, nil
	}
	if value, _ := inFile.parse(); value != nil && !reflect.DeepEqual(value, given) { // readSettings has reported any error
		x.holdNote("weir: %s overrides %s in %s", s.origin, f.Name, inFile.origin)
	}
	return s, nil
}

// readSettings reads and checks a configuration file. Its relative paths start at its directory.
func readSettings(path string, command *kong.Node) (map[string]setting, error) {
	settings := map[string]setting{}
	if path == "" {
		return settings, nil
	}
	entries, err := configfile.Read(path)
	if err != nil {
		return nil, invalidConfig("%v", err)
	}
	for _, e := range entries {
		origin := fmt.Sprintf("%s:%d", path, e.Line)
		i := slices.IndexFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == e.Name && configurable(f) })
		if i < 0 {
			return nil, invalidConfig("%s: unknown setting %q", origin, e.Name).
				Next("use a flag of %s --help, without the dashes", command.FullPath())
		}
		s := newSetting(command.Flags[i], origin, e.Values)
		for i, value := range s.values {
			value = expandHome(value)
			if pathPlaceholder.MatchString(s.flag.PlaceHolder) && !filepath.IsAbs(value) {
				s.values[i] = filepath.Join(filepath.Dir(path), value)
			}
		}
		if _, err := s.parse(); err != nil {
			return nil, err
		}
		settings[e.Name] = s
	}
	return settings, nil
}

var pathPlaceholder = regexp.MustCompile(`^(FILE|DIR)$`)

// newSetting splits the values of a list flag at commas, with or without spaces around them.
func newSetting(f *kong.Flag, origin string, values []string) setting {
	if f.IsSlice() && f.Tag.Sep == ',' {
		values = strings.FieldsFunc(strings.Join(values, ","), func(r rune) bool { return strings.ContainsRune(", \t\n", r) })
	}
	return setting{flag: f, values: values, origin: origin}
}

// parse returns the value that the flag would take, or nil if the setting has none.
func (s setting) parse() (any, error) {
	if len(s.values) == 0 {
		return nil, nil
	}
	if len(s.values) > 1 && !s.flag.IsSlice() {
		return nil, invalidConfig("%s: %s is a list", s.origin, s.flag.Name).Next("give one value")
	}
	target := reflect.New(s.flag.Target.Type()).Elem()
	for _, value := range s.values {
		if s.flag.Enum != "" && !s.flag.EnumMap()[strings.ToLower(value)] {
			return nil, invalidConfig("%s: %s: %q is not one of %s", s.origin, s.flag.Name, value, strings.Join(s.flag.EnumSlice(), ", "))
		}
		if err := s.flag.Parse(kong.ScanAsType(kong.FlagValueToken, value), target); err != nil {
			return nil, invalidConfig("%s: %s", s.origin, strings.TrimPrefix(err.Error(), "--"))
		}
	}
	return target.Interface(), nil
}

// noteOrigins tells where the settings that an error mentions come from, because errors speak of flags.
func (x *call) noteOrigins(message string) {
	if x.line == nil {
		return
	}
	given := flagsGiven(x.line)
	origins, _ := given["origin"].(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(origins)) {
		words, _ := given[name].([]string)
		mentioned := slices.ContainsFunc(append([]string{"--" + name, fmt.Sprint(given[name])}, words...), func(word string) bool {
			return regexp.MustCompile(`(^|[ "])` + regexp.QuoteMeta(strings.ToValidUTF8(word, "")) + `($|[ ":;,])`).MatchString(message)
		})
		if mentioned {
			x.note("  %s is set in %s", name, origins[name])
		}
	}
}

// printSettings prints the flags that are not left at their defaults, as a configuration file.
func (x *call) printSettings() error {
	given := flagsGiven(x.line)
	origins, _ := given["origin"].(map[string]string)
	for _, f := range x.line.Flags() {
		value := given[f.Name]
		if value == nil || !configurable(f) {
			continue
		}
		if _, isList := value.([]string); !isList {
			value = fmt.Sprint(value)
		}
		var text strings.Builder
		if err := printJSON(&text, value, ""); err != nil { // JSON is valid YAML
			return err
		}
		if err := x.printLine("%s: %s # %s", f.Name, strings.TrimSpace(text.String()), orElse(origins[f.Name], "--"+f.Name)); err != nil {
			return err
		}
	}
	return nil
}

// clearConfiguration removes the variables that would configure the child processes of weir dev for another cluster.
func clearConfiguration(x *call) error {
	parser, err := newParser(x, nil)
	if err != nil {
		return fmt.Errorf("commands: %w", err)
	}
	for _, command := range parser.Model.Children {
		if command.Name == "server" || command.Name == "agent" {
			for _, f := range command.Flags {
				_ = os.Unsetenv(variableOf(f)) // cannot fail on Unix
			}
		}
	}
	return nil
}
