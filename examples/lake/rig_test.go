//go:build full && unix

package main

import (
	"cmp"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/testing/process"
	"github.com/weir-project/weir/internal/testing/testenv"
)

// rig is a lake on real servers, which listen on loopback only.
type rig struct {
	*lake

	t        *testing.T
	settings map[string]string
	produced map[int][]string // the ids of each bucket
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, settings: map[string]string{"AWS_ACCESS_KEY_ID": "lake", "AWS_SECRET_ACCESS_KEY": "lake-secret"}}
	valkey, s3 := process.FreeAddresses(t, 1)[0], process.FreeAddresses(t, 1)[0]
	r.settings["VALKEY_URL"], r.settings["S3_URL"] = "redis://"+valkey, "http://"+s3+"/lake"
	var err error
	r.lake, err = openLake(func(name string) string { return r.settings[name] })
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.valkey.Close() })

	r.launch("valkey", "valkey-server", "--bind", "127.0.0.1", "--port", r.port(valkey), "--save", "")
	// Without -ip, SeaweedFS would listen on the machine's external address.
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none", "-s3",
		"-s3.port=" + r.port(s3), "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
		"-master.volumeSizeLimitMB=16", "-volume.max=100", "-volume.minFreeSpace=1MiB",
	}
	const ports = "master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc"
	for flag := range strings.FieldsSeq(ports) {
		port := r.port(process.FreeAddresses(t, 1)[0])
		args = append(args, "-"+flag+"="+port)
		if service, ok := strings.CutSuffix(flag, ".port.grpc"); ok { // no flag moves this socket
			t.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + service + "-grpc-" + port + ".sock") })
		}
	}
	r.launch("seaweedfs", "weed", args...)

	r.await("Valkey to start", func() bool { _, err := r.do(t.Context(), "PING"); return err == nil })
	r.await("SeaweedFS to start", func() bool {
		_, _, _ = r.s3.request(t.Context(), http.MethodPut, "", nil, nil) // creates the bucket, or fails because it exists
		return r.s3.put(t.Context(), "ready.json", true, nil) == nil
	})
	// Once it has its first volume, a new SeaweedFS accepts no write until it has run for about 15 s.
	r.await("SeaweedFS to warm up", func() bool { return r.s3.put(t.Context(), "ready.json", true, nil) == nil })
	r.produced = map[int][]string{}
	return r
}

func (r *rig) port(address string) string {
	_, port, err := net.SplitHostPort(address)
	require.NoError(r.t, err)
	return port
}

// launch starts a server without the developer's environment. SeaweedFS takes its only account from the AWS variables.
func (r *rig) launch(directory, program string, args ...string) {
	path := filepath.Join(cmp.Or(os.Getenv("WEIR_DATABASES"), "/opt/weir-databases"), directory, "bin", program)
	if _, err := os.Stat(path); err != nil {
		testenv.Missing(r.t, directory+" is not installed; `make databases` installs it if micromamba is available")
	}
	cmd := exec.CommandContext(r.t.Context(), path, args...)
	cmd.Dir = r.t.TempDir()
	cmd.Env = append(r.environment(), "HOME="+cmd.Dir, "AWS_EC2_METADATA_DISABLED=true")
	process.Launch(r.t, cmd)
}

func (r *rig) environment() (variables []string) {
	for name, value := range r.settings {
		variables = append(variables, name+"="+value)
	}
	return variables
}

func (r *rig) await(what string, done func() bool) {
	r.t.Helper()
	for began := time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
		require.Less(r.t, time.Since(began), process.WaitLimit, "waiting for "+what)
	}
}

// reset empties Valkey, and begins another table.
func (r *rig) reset(table string) {
	_, err := r.do(r.t.Context(), "FLUSHALL")
	require.NoError(r.t, err)
	r.s3.url, r.produced = r.settings["S3_URL"]+"/"+table, map[int][]string{}
}

// produce adds an event to each of the first buckets.
func (r *rig) produce(buckets int) {
	for bucket := range buckets {
		id, err := redis.String(r.do(r.t.Context(), "XADD", key("events", bucket), "*", "n", len(r.produced[bucket])))
		require.NoError(r.t, err)
		r.produced[bucket] = append(r.produced[bucket], id)
	}
}

// requireTable waits until the table's offsets cover all events. It then reads the table as a user would, and requires each snapshot to
// have exactly the events up to its offsets, in order.
func (r *rig) requireTable() {
	r.t.Helper()
	var head snapshot
	r.await("all events to be committed", func() bool {
		var err error
		head, _, err = r.head(r.t.Context())
		require.NoError(r.t, err)
		for bucket, ids := range r.produced {
			if head.Offsets[bucket] != ids[len(ids)-1] {
				return false
			}
		}
		return true
	})
	chain := []snapshot{head}
	for chain[0].Parent != "" {
		var parent snapshot
		_, err := r.s3.get(r.t.Context(), chain[0].Parent, &parent)
		require.NoError(r.t, err)
		require.LessOrEqual(r.t, parent.Token, chain[0].Token)
		chain = slices.Insert(chain, 0, parent)
	}
	found := map[int][]string{}
	for _, s := range chain {
		for _, f := range s.Files {
			var events []entry
			_, err := r.s3.get(r.t.Context(), f.Path, &events)
			require.NoError(r.t, err)
			for _, e := range events {
				require.Equal(r.t, strconv.Itoa(len(found[f.Bucket])), e.Fields["n"], f.Path)
				found[f.Bucket] = append(found[f.Bucket], e.ID)
			}
		}
		for bucket, ids := range found {
			require.Equal(r.t, ids[len(ids)-1], s.Offsets[bucket])
		}
	}
	require.Equal(r.t, r.produced, found)
	r.t.Logf("%d snapshots have each event once", len(chain))
}
