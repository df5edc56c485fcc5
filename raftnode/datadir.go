package raftnode

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
)

// The data directory of a server:
//
//	FORMAT         "weir-server 1", or 2 if the server joined or was restored; an unknown version is rejected
//	identity.json  server id, cluster id (empty until known) and a random directory id
//	server.pid     the process using the directory, for error messages; the lock is on raft.db
//	raft.db        log, term and vote
//	raft.end       the index of the last entry, which reveals a log that has lost its end
//	raft.damaged   the log that the last repair replaced
//	history/       events and measurements, which belong to the API server
//	reserve        preallocated space, released when the disk is full
//	snapshots/     one directory per snapshot
const (
	formatFile   = "FORMAT"
	formatText   = "weir-server 1\n"
	formatText2  = "weir-server 2\n" // release 0.1.0 must reject it: it would ignore the lineage and reuse a generation
	identityFile = "identity.json"
	pidFile      = "server.pid"
	databaseFile = "raft.db"
	logEndName   = "raft.end"
	snapshotsDir = "snapshots"

	dirMode  = 0o750
	fileMode = 0o600
)

// identity records which server and cluster own a data directory. A server is identified by this id, not by its address.
type identity struct {
	Server  fsm.ServerID `json:"server"`
	Cluster string       `json:"cluster"`
	// DirectoryID is the random id of the data directory. A server that returns with a different one has lost its log and votes.
	DirectoryID string `json:"folder"`
	// Begun is set once the directory holds a log. A log that then disappears is not recreated, because the server's votes
	// and acknowledged entries were lost with it.
	Begun bool `json:"begun"`
	// InitialLevel is the feature level of the version that created the cluster; 0 if it is unknown or 1.
	InitialLevel uint32 `json:"initial_level,omitempty"`
	// Joiner is set if the server joined an existing cluster. It must never bootstrap one.
	Joiner bool `json:"joiner,omitempty"`
	// Lineage is set on all servers of a restored cluster, Restored on its first server only.
	Lineage  lineage           `json:"lineage,omitempty"`
	Restored fsm.GenerationWhy `json:"restored,omitempty"`
	// GenerationOffset is added to the clock to get the restored generation; see RestoreConfig.GenerationOffset.
	GenerationOffset fsm.Generation `json:"generation_offset,omitempty"`
	// Peers holds the directory id that each peer presented in its first handshake.
	Peers map[fsm.ServerID]string `json:"peers,omitempty"`
	// Diverged is the index at which the state was found to differ from the majority's. It is 0 again after a repair.
	Diverged uint64 `json:"diverged,omitempty"`

	// checked means that the file had a checksum. Releases 0.1.0 and 0.2.0 rewrite the file without one whenever they start,
	// so neither of them has used the directory since this version did.
	checked bool
}

// loadIdentity reads the identity in cfg.DataDir without writing anything. For a missing or empty directory it returns a new
// identity and sets fresh.
func loadIdentity(cfg *Config) (id identity, fresh bool, err error) {
	format, err := os.ReadFile(filepath.Join(cfg.DataDir, formatFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		id, err = newIdentity(cfg)
		return id, true, err
	case err != nil:
		return identity{}, false, fmt.Errorf("read the data directory of server %s: %w", cfg.ID, err)
	}
	if err := checkFormat(cfg.DataDir, string(format)); err != nil {
		return identity{}, false, err
	}
	id, err = readIdentity(filepath.Join(cfg.DataDir, identityFile))
	if err != nil {
		return identity{}, false, err
	}
	if id.Server != cfg.ID {
		return identity{}, false, &FaultError{
			Cause: FaultCluster, What: fmt.Sprintf("the data directory %s belongs to server %s, not to %s", cfg.DataDir, id.Server, cfg.ID),
			Advice: fmt.Sprintf("start %s with its own directory", cfg.ID),
		}
	}
	if cfg.Cluster != "" && id.Cluster != "" && cfg.Cluster != id.Cluster {
		return identity{}, false, &FaultError{
			Cause: FaultCluster, What: fmt.Sprintf("the data directory %s belongs to cluster %s, not to %s", cfg.DataDir, id.Cluster, cfg.Cluster),
			Advice: "correct the cluster id or the path",
		}
	}
	if _, err := os.Stat(filepath.Join(cfg.DataDir, databaseFile)); id.Begun && errors.Is(err, fs.ErrNotExist) {
		return identity{}, false, damaged(damagedVotes, "the data directory "+cfg.DataDir+" has lost its log file "+databaseFile, nil)
	}
	if id.Cluster == "" {
		id.Cluster = cfg.Cluster
	}
	return id, false, nil
}

func checkFormat(dir, format string) error {
	if format == formatText || format == formatText2 {
		return nil
	}
	what := fmt.Sprintf("the data directory %s has format %q but this version supports formats 1 and 2", dir, strings.TrimSpace(format))
	return &FaultError{Cause: FaultDamaged, What: what, Advice: "run the version of weir that wrote it; if that is this one, " + repairRejoin}
}

// newIdentity creates an identity for a directory without a FORMAT file. It fails if the directory holds a log.
func newIdentity(cfg *Config) (identity, error) {
	_, err := os.Stat(filepath.Join(cfg.DataDir, databaseFile))
	if err == nil {
		return identity{}, damaged(damagedVotes,
			fmt.Sprintf("the data directory %s is damaged: it holds %s but no %s file", cfg.DataDir, databaseFile, formatFile), nil)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return identity{}, fmt.Errorf("read the data directory of server %s: %w", cfg.ID, err)
	}
	return identity{Server: cfg.ID, Cluster: cfg.Cluster, DirectoryID: randomID(), Joiner: cfg.Join}, nil
}

// identityChecksumKey begins the last member of identity.json, whose value covers all bytes before it.
const identityChecksumKey = ",\n  \"checksum\": "

// sealIdentity completes a JSON object that lacks its closing brace.
func sealIdentity(members []byte) []byte {
	return fmt.Appendf(bytes.Clone(members), "%s\"%x\"\n}\n", identityChecksumKey, checksum(members))
}

func readIdentity(path string) (identity, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return identity{}, damaged(damagedVotes, "the identity file "+path+" cannot be read", err)
	}
	if err != nil {
		return identity{}, advice.Errorf("the identity file %s cannot be read: %w", path, err).
			Next("check the disk and the file's owner")
	}
	var id identity
	err = json.Unmarshal(data, &id)
	members, _, checked := bytes.Cut(data, []byte(identityChecksumKey))
	if err == nil && checked && !bytes.Equal(data, sealIdentity(members)) {
		err = errChecksum
	}
	if err != nil || id.Server == "" || id.DirectoryID == "" {
		return identity{}, damaged(damagedVotes, "the identity file "+path+" is damaged", err)
	}
	id.checked = checked
	return id, nil
}

// randomID returns 96 random bits in hex.
func randomID() string {
	var b [12]byte
	_, _ = rand.Read(b[:]) // never returns an error
	return hex.EncodeToString(b[:])
}

// initDataDir creates a data directory. FORMAT is written last, to mark it as complete.
func initDataDir(dir string, id identity) error {
	if err := os.MkdirAll(filepath.Join(dir, snapshotsDir), dirMode); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	if err := writeIdentity(dir, id); err != nil {
		return err
	}
	format := formatText
	if id.Joiner || id.Lineage != "" {
		format = formatText2
	}
	return writeFile(filepath.Join(dir, formatFile), []byte(format))
}

func writeIdentity(dir string, id identity) error {
	data, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return fmt.Errorf("encode the identity: %w", err)
	}
	return writeFile(filepath.Join(dir, identityFile), sealIdentity(bytes.TrimSuffix(data, []byte("\n}"))))
}

// writeFile replaces a file atomically and durably.
func writeFile(path string, data []byte) (err error) {
	tmp := path + ".tmp"
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, fileMode)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Rename(tmp, path); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return syncDir(filepath.Dir(path))
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	if err := errors.Join(d.Sync(), d.Close()); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

// lockHolder describes the process that has the directory open, according to the pid file.
func lockHolder(dir string) string {
	pid, err := os.ReadFile(filepath.Join(dir, pidFile))
	if err != nil || len(pid) == 0 {
		return "another process"
	}
	return "the process with pid " + strings.TrimSpace(string(pid))
}
