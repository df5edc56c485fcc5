package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/cmd/weir/internal/bundle"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/version"
)

type debugGroup struct {
	Bundle debugBundle `cmd:"" help:"Collect the cluster's status, and optionally metrics, profiles, settings and logs, into an archive, without passwords and keys."`
}

type debugBundle struct {
	call.Connection

	File    string   `arg:"" type:"path" help:"The .tar.gz file to write. It must not exist."`
	Metrics []string `placeholder:"HOST:PORT" help:"Add the metrics, goroutines and heap profile of the server or agent with this --metrics address; repeatable."`
	Config  []string `sep:"none" placeholder:"FILE" help:"Add Weir's settings from this configuration file, or .env file; repeatable."`
	Log     []string `sep:"none" placeholder:"FILE" help:"Add the last 16 MiB of this log, or of standard input for -; repeatable."`
}

// bundleRow is the JSON output of weir debug bundle.
type bundleRow struct {
	File  string `json:"file"`
	Files int    `json:"files"`
	// Missing names the files that could not be collected. errors.txt in the archive has the causes.
	Missing []string `json:"missing"`
}

// Run writes the bundle. A part that cannot be collected is reported but is no error, since bundles are for broken clusters.
func (c *debugBundle) Run(x *call.Call) error {
	for _, address := range c.Metrics {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return call.Usage("--metrics %q is invalid", address).Next("use HOST:PORT")
		}
	}
	if _, err := c.Addresses(); err != nil {
		return err
	}
	f, err := os.OpenFile(c.File, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return call.Usage("cannot create %s: %v", c.File, errors.Unwrap(err)).Next("name a new file")
	}
	now := time.Now()
	b := &collection{x: x, archive: bundle.New(f, now), row: bundleRow{File: c.File, Missing: []string{}}}
	b.add("version.txt", fmt.Sprintf("weir %s\ncollected %s\n", version.String(), now.UTC().Format(time.RFC3339)), nil)
	stop := x.WhileWorking("collecting the bundle")
	b.addCluster()
	err = errors.Join(b.addProcesses(c.Metrics), b.addSettings(c.Config))
	b.addLogs(c.Log)
	stop()
	b.archive.Add("errors.txt", b.failures.String())
	if err := errors.Join(err, x.Err(), b.archive.Close(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(c.File))
	}
	if x.AsJSON() {
		return x.JSON(b.row)
	}
	if len(b.row.Missing) > 0 {
		x.Note("weir: could not collect %s; errors.txt in the archive has the causes", strings.Join(b.row.Missing, ", "))
	}
	if len(c.Log) > 0 {
		x.Note("weir: the log of a worker keeps the application's messages and output, in which Weir cannot recognize secrets")
	}
	return x.PrintLine("Wrote %d files to %s. Passwords, keys and the cluster's copies of workers' messages are removed, but names of hosts and tables are not,\n"+
		"and the errors of changefeeds may quote rows. Read the files before you share them.", b.row.Files, c.File)
}

// collection is a bundle in the making.
type collection struct {
	x        *call.Call
	archive  *bundle.Archive
	row      bundleRow
	failures strings.Builder
}

// add stores a file and records its error. A command can print a result and still fail, as when state hashes differ.
func (b *collection) add(name, text string, err error) {
	if err != nil {
		fmt.Fprintf(&b.failures, "%s: %v\n", name, err)
	}
	if err != nil && text == "" {
		b.row.Missing = append(b.row.Missing, name)
		return
	}
	b.archive.Add(name, text)
	b.row.Files++
}

// maxBundledChangefeeds bounds the changefeeds, and the groups, that are described one by one.
const maxBundledChangefeeds = 100

// addCluster stores the JSON output of the commands that describe a cluster. Without a quorum it uses stale reads.
func (b *collection) addCluster() {
	stale := b.x.Flags.Stale
	status, err := b.query(stale, "cluster", "status")
	if status == "" && !stale {
		fmt.Fprintf(&b.failures, "falling back to --stale: %v\n", err)
		stale = true
		status, err = b.query(stale, "cluster", "status")
	}
	b.add("cluster/status.json", status, err)
	if status == "" {
		return // no server responds, so every other command would wait for its timeout too
	}
	outputs := make(map[string]string)
	for _, q := range [][2]string{
		{"members", "cluster members"},
		{"concerns", "cluster concerns"},
		{"events", "events --since 7d --limit 5000"},
		{"policy", "policy get"},
		{"nodes", "node list --groups"},
		{"changefeeds", "changefeed list"},
		{"dispatchers", "dispatcher list --limit 10000"},
		{"operators", "operator list --limit 1000 --groups"},
		{"operators-finished", "operator list --finished --limit 1000 --groups"},
		{"barriers", "barrier list --limit 1000"},
		{"barriers-ended", "barrier list --ended --limit 1000"},
		{"log", "log list --limit 1000 --groups"},
	} {
		outputs[q[0]], err = b.query(stale, strings.Fields(q[1])...)
		b.add("cluster/"+q[0]+".json", outputs[q[0]], err)
	}
	var list struct {
		Changefeeds []struct {
			Name string `json:"name"`
		} `json:"changefeeds"`
	}
	_ = json.Unmarshal([]byte(outputs["changefeeds"]), &list) // its failure is already recorded
	for i, feed := range list.Changefeeds[:min(len(list.Changefeeds), maxBundledChangefeeds)] {
		text, err := b.query(stale, "changefeed", "get", "--", feed.Name)
		b.add(fmt.Sprintf("cluster/changefeed-%d.json", i+1), text, err)
	}
	b.addGroups(stale, status)
}

// addGroups describes the groups, if the cluster's status counts any.
func (b *collection) addGroups(stale bool, status string) {
	var cluster show.Cluster
	if json.Unmarshal([]byte(status), &cluster) != nil || cluster.Groups == 0 {
		return
	}
	text, err := b.query(stale, "group", "list")
	b.add("cluster/groups.json", text, err)
	var list struct {
		Groups []show.Group `json:"groups"`
	}
	_ = json.Unmarshal([]byte(text), &list) // its failure is already recorded
	for i := range min(len(list.Groups), maxBundledChangefeeds) {
		text, err := b.query(stale, "group", "shards", "--limit=1000", "--", list.Groups[i].Name)
		b.add(fmt.Sprintf("cluster/group-%d-shards.json", i+1), text, err)
	}
}

// query runs a command of two words and its arguments against the same cluster, and returns its JSON output.
func (b *collection) query(stale bool, command ...string) (string, error) {
	c := b.x.Flags
	servers, err := c.Addresses()
	if err != nil {
		return "", err
	}
	flags := []string{
		"--output=json", "--servers=" + strings.Join(servers, ","), "--timeout=" + c.Timeout.String(), fmt.Sprintf("--stale=%t", stale),
		"--tls-ca=" + c.TLSCA, "--tls-cert=" + c.TLSCert, "--tls-key=" + c.TLSKey,
	}
	var stdout, stderr strings.Builder
	env := b.x.Env
	env.Stdout, env.Stderr, env.Terminal = &stdout, &stderr, false
	if code := Run(client.WithoutWorkerText(b.x), env, slices.Concat(flags, command)); code != 0 {
		return stdout.String(), fmt.Errorf("exit code %d: %s", code, strings.TrimSpace(stderr.String()))
	}
	return stdout.String(), nil
}

// addProcesses stores what the metrics ports serve. The profiles hold stacks and sizes, but no contents of memory.
func (b *collection) addProcesses(addresses []string) error {
	if len(addresses) == 0 {
		return nil
	}
	store, err := identity.Open(b.x.Flags.Files(), nil)
	if err != nil {
		return err
	}
	defer store.Close()
	scheme, transport := "http://", &http.Transport{DisableKeepAlives: true}
	if store != nil {
		scheme, transport.TLSClientConfig = "https://", store.MetricsClient()
	}
	for i, address := range addresses {
		dir := fmt.Sprintf("process-%d/", i+1)
		b.add(dir+"address.txt", address+"\n", nil)
		for _, page := range [][2]string{
			{"metrics.txt", "/metrics"}, {"goroutines.txt", "/debug/pprof/goroutine?debug=1"}, {"heap.txt", "/debug/pprof/heap?debug=1"},
		} {
			text, err := b.fetch(transport, scheme+address+page[1])
			b.add(dir+page[0], text, err)
		}
	}
	return nil
}

// fetch follows no redirects, so that the client certificate is shown only to the address that the user named.
func (b *collection) fetch(transport http.RoundTripper, url string) (string, error) {
	ctx, cancel := context.WithTimeout(b.x, b.x.Flags.Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(response.Body, bundle.MaxFile))
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %.200s", response.Status, strings.TrimSpace(string(body)))
	}
	return string(body), err
}

// addSettings stores Weir's variables from this command's environment, and its settings from the files.
func (b *collection) addSettings(paths []string) error {
	flags, err := processFlags(b.x)
	if err != nil {
		return err
	}
	known := map[string]bool{"WEIR_FLAGS": true, "WEIR_DIR": true}
	for _, f := range flags {
		known[f.Name], known[call.VariableOf(f)] = true, true
	}
	var environment strings.Builder
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if value := b.x.Env.Getenv(name); value != "" && strings.HasPrefix(name, "WEIR_") {
			fmt.Fprintf(&environment, "%s=%q\n", name, value)
		}
	}
	b.add("environment.txt", environment.String(), nil)
	for i, path := range paths {
		text, err := bundle.Settings(call.ExpandHome(path), func(name string) bool { return known[name] })
		b.add(fmt.Sprintf("config/%d-%s", i+1, filepath.Base(path)), text, err)
	}
	return nil
}

func (b *collection) addLogs(paths []string) {
	for i, path := range paths {
		if path == "-" {
			text, err := bundle.Tail(b.x.Env.Stdin)
			b.add(fmt.Sprintf("logs/%d-stdin.log", i+1), text, err)
			continue
		}
		text, err := tailOfFile(call.ExpandHome(path))
		b.add(fmt.Sprintf("logs/%d-%s", i+1, filepath.Base(path)), text, err)
	}
}

func tailOfFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	_, _ = f.Seek(-bundle.MaxFile-1, io.SeekEnd) // fails for a shorter file or a pipe, which is then read from its start
	return bundle.Tail(f)
}
