package fault

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/internal/sleep"
)

// maxFlips is the most bits that one fault flips. Much of a log file is free pages, so a single flip would usually miss.
const maxFlips = 8

// raftLog is the file in a data directory that holds the log, the term and the vote.
const raftLog = "raft.db"

// corruption returns the fault that flips bits in a server's data directory. It is a procedure, so that only one server is
// damaged at a time.
func corruption() *Kind {
	k := procedure(&Kind{
		Name: "corruption", Family: Disks, Needs: ControlsServers, Takes: ItsTargets, Aim: server,
		Does: "flips bits in a file of a stopped server",
		How:  "SIGKILL, 1 to 8 flips, and a restart; the server must exit with 78, or catch up and lead; then it is replaced",
	}, nil)
	k.Begin = corrupt
	return k
}

func corrupt(_ context.Context, env *Environment, targets []*cluster.Process, r *rand.Rand) (Injection, error) {
	p := targets[0]
	if !p.Running() {
		return Injection{}, errIneligible
	}
	halt(p)
	flipped, err := flipBits(env.Cluster.DataDir(p.Name), r)
	if err != nil {
		return Injection{Mend: func(ctx context.Context) error { return resume(ctx, p) }}, err
	}
	return Injection{Detail: fmt.Sprintf("%s of %s", flipped, p.Name), Mend: func(ctx context.Context) error {
		if err := env.serveDamaged(ctx, p); err != nil {
			return err
		}
		// The server is replaced even if it has not noticed the damage. Damage in data that it has not read yet could otherwise
		// stop it during a later fault, and damaged servers could add up to a majority.
		if err := env.remove(ctx, p); err != nil {
			return err
		}
		return env.joinAsNew(ctx, p)
	}}, nil
}

// serveDamaged starts a damaged server, and returns once it is down again. Exit code 78 means that the server has detected the
// damage. If it runs on instead, it is made the leader for one lease, so that any wrong state reaches the clients, the agents
// and the hash checker.
func (env *Environment) serveDamaged(ctx context.Context, p *cluster.Process) error {
	id := env.Cluster.ServerID(p)
	if err := startUnsupervised(ctx, p); err != nil {
		return err
	}
	err := eventually(ctx, id+" to exit with 78 or to lead", func(ctx context.Context) error {
		if damaged, err := exitedDamaged(ctx, p); damaged || err != nil {
			return err
		}
		if status, err := env.status(ctx, false); err != nil || status.GetLeader() == id {
			return err
		}
		_, err := withTimeout(ctx, func(ctx context.Context) (string, error) { return env.Admin.TransferLeadership(ctx, id) })
		return errors.Join(errors.New("it runs, but does not lead"), err)
	})
	if err != nil {
		return err
	}
	if p.Running() {
		sleep.For(ctx, env.Lease)
	}
	halt(p)
	return checkDamagedExit(p)
}

// startUnsupervised starts a server that the harness must not restart, as systemd would not after exit code 78.
func startUnsupervised(ctx context.Context, p *cluster.Process) error {
	defer p.ForbidStart()
	return resume(ctx, p)
}

// exitedDamaged reports whether a server has exited with 78. A server that an overlapping fault has stopped is restarted.
func exitedDamaged(ctx context.Context, p *cluster.Process) (bool, error) {
	if p.Running() {
		return false, nil
	}
	if err := checkDamagedExit(p); err != nil {
		return false, err
	}
	if p.Latest().Status == cluster.StatusDamaged {
		return true, nil
	}
	return false, startUnsupervised(ctx, p)
}

// checkDamagedExit marks the exit of a damaged server as expected. It returns a violation instead if the server crashed, or if
// it reports a diverged state: both mean that it used the damaged data without noticing.
func checkDamagedExit(p *cluster.Process) error {
	last := p.Latest()
	if last.Signalled == 0 && (!cluster.FailStop(last.Status) || last.Status == cluster.StatusDiverged) {
		return fmt.Errorf("%w: %s ended with %s instead of reporting the damage; see %s", ErrViolation, p.Name, last.Status, p.LogFile)
	}
	p.MarkExitExpected()
	return nil
}

// flipBits damages one file below dir, and describes the damage. It flips only bytes that are not zero, because the rest is
// mostly unused space.
func flipBits(dir string, r *rand.Rand) (string, error) {
	files, err := dataFiles(dir)
	if err != nil {
		return "", err
	}
	r.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	if r.IntN(2) == 0 && slices.Contains(files, raftLog) { // favor the log, which holds most of the data
		files = slices.Insert(files, 0, raftLog)
	}
	for _, file := range files {
		path := filepath.Join(dir, file)
		data, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		offsets := sampleNonzero(data, 1+r.IntN(maxFlips), r)
		if len(offsets) == 0 {
			continue
		}
		var bits []string
		for _, offset := range offsets {
			bit := r.IntN(8)
			data[offset] ^= 1 << bit
			bits = append(bits, fmt.Sprintf("%d.%d", offset, bit))
		}
		err = os.WriteFile(path, data, 0o600) //nolint:gosec // the path is a file in a data directory that the harness made
		return fmt.Sprintf("bits %s are flipped in %s", strings.Join(bits, ", "), file), err
	}
	return "", fmt.Errorf("%s holds no data: %w", dir, errIneligible)
}

// dataFiles lists the regular files below dir, without the space reserve and the lock, which hold no data. Of the
// history, which no decision depends on, it lists one file, so that most faults still hit the files that matter.
func dataFiles(dir string) (files []string, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if strings.HasPrefix(path, "history/") && path != "history/events" {
			return err
		}
		if err == nil && entry.Type().IsRegular() && !strings.Contains(path, "reserve") && path != "server.pid" {
			files = append(files, path)
		}
		return err
	})
	return files, err
}

// sampleNonzero returns the offsets of up to n distinct bytes that are not zero, by reservoir sampling.
func sampleNonzero(data []byte, n int, r *rand.Rand) (offsets []int) {
	seen := 0
	for offset, b := range data {
		if b == 0 {
			continue
		}
		seen++
		if len(offsets) < n {
			offsets = append(offsets, offset)
		} else if i := r.IntN(seen); i < n {
			offsets[i] = offset
		}
	}
	return offsets
}
