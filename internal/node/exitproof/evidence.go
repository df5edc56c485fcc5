package exitproof

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"unicode"
)

const (
	maxText     = 256     // bytes of a shard's name or a cause
	maxEvidence = 1 << 20 // bytes that a witness reads of a file
)

// Evidence says why a process has exited. The cluster charges only a named shard with the crash, so in doubt Shard is empty.
type Evidence struct {
	Shard string `json:"shard"`
	Cause string `json:"cause"`
}

// The Python package has the same patterns, and testdata/traces.json tests both.
var (
	// Go prints the message of a fatal error only to standard error, so the function that has raised it must stand in.
	goFatal = regexp.MustCompile(`^\n.*\n(?:\S+\.(?:throw|fatal)\(.*\n\t.*\n)*(\S+)\(`)
	// The first goroutine of a trace has crashed. The lines of a panic's message are indented, and cannot match.
	goCrashed = regexp.MustCompile(`\n\ngoroutine (\d+) .*\n(?:(?:.+\n)*?created by .* in goroutine (\d+)\n)?`)
	// A thread that is collecting garbage, which may be any shard's, says so before its first frame.
	pythonCrashed = regexp.MustCompile(`\nCurrent thread (0x[0-9a-f]{1,16}) .*\n  File `)
)

// captureCrashes sends the runtime's crash output to the first lock directory, because the runtime takes only one file.
func (h *host) captureCrashes() {
	path, _ := filepath.Abs(filepath.Join(h.locks[0].dir, crashName))
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	defer f.Close() //nolint:errcheck // the runtime writes to a duplicate
	_ = debug.SetCrashOutput(f, debug.CrashOptions{})
	for _, l := range h.locks[1:] {
		_ = os.Symlink(path, filepath.Join(l.dir, crashName))
	}
}

// Hung records that the process is about to exit because of a hung handler. Only the first call has an effect.
func (m *Member) Hung(shard, cause string) {
	if m != nil {
		m.hung.Do(func() { m.writeNote(hungNote, Evidence{Shard: shard, Cause: cause}) })
	}
}

// Attribute charges a shard with a crash of the calling goroutine, or of one that it starts, until end is called.
func (m *Member) Attribute(shard string) (end func()) {
	if m == nil || !m.crashReports {
		return func() {}
	}
	header := make([]byte, 64)
	header = header[:runtime.Stack(header, false)]
	id, _, _ := strings.Cut(strings.TrimPrefix(string(header), "goroutine "), " ")
	m.writeNote(id, Evidence{Shard: shard})
	return func() {
		for _, l := range m.host.locks {
			_ = os.Remove(notePath(l.dir, m.name, id))
		}
	}
}

func (m *Member) writeNote(note string, e Evidence) {
	text, _ := json.Marshal(e)
	for _, l := range m.host.locks {
		_ = os.WriteFile(notePath(l.dir, m.name, note), text, 0o600) // the exit is reported without it
	}
}

func notePath(dir, record, note string) string {
	_, id, _ := strings.Cut(record, ".")
	return filepath.Join(dir, id+"-"+note)
}

// readEvidence returns what a dead process has left for one of its records. It skips whatever is missing or damaged.
func readEvidence(dir, record string) Evidence {
	cause, threads := parseTrace(string(readBounded(filepath.Join(dir, crashName))))
	for _, note := range append([]string{hungNote}, threads...) {
		var e Evidence
		if json.Unmarshal(readBounded(notePath(dir, record, note)), &e) != nil || e.Shard != oneLine(e.Shard) {
			continue
		}
		if note == hungNote {
			cause = e.Cause
		}
		return Evidence{Shard: e.Shard, Cause: oneLine(cause)}
	}
	return Evidence{Cause: oneLine(cause)}
}

// parseTrace returns the cause of a crash, and the threads or goroutines that are to blame. There are none after a signal to a Go
// process, a data race or a lack of memory, which can strike any goroutine.
func parseTrace(trace string) (cause string, threads []string) {
	cause, _, _ = strings.Cut(trace, "\n")
	blames := strings.HasPrefix(cause, "panic: ")
	if m := goFatal.FindStringSubmatch(trace); m != nil {
		switch m[1] {
		case "runtime.newstack":
			cause, blames = "fatal error: stack overflow", true
		case "runtime.sysMapOS", "runtime.(*mcache).allocLarge":
			cause = "fatal error: out of memory"
		default:
			cause = "fatal error in " + m[1]
		}
	}
	if m := goCrashed.FindStringSubmatch(trace); m != nil && blames {
		return cause, m[1:]
	}
	if m := pythonCrashed.FindStringSubmatch(trace); m != nil {
		id, _ := strconv.ParseUint(m[1], 0, 64)
		return cause, []string{strconv.FormatUint(id, 10)}
	}
	return cause, nil
}

func readBounded(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // nothing is written
	text, _ := io.ReadAll(io.LimitReader(f, maxEvidence))
	return text
}

func oneLine(text string) string {
	text = strings.ToValidUTF8(text[:min(len(text), maxText)], "")
	if end := strings.IndexFunc(text, unicode.IsControl); end >= 0 {
		return text[:end]
	}
	return text
}
