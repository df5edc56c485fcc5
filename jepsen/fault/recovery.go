package fault

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"time"

	"github.com/weir-project/weir/jepsen/cluster"
	"github.com/weir-project/weir/jepsen/history"
)

const backupFile = "cluster.backup"

var supersededLine = regexp.MustCompile(`GENERATION_TOO_OLD`)

func recoveryKinds() []*Kind {
	return []*Kind{
		procedure(&Kind{
			Name: "backup", Family: Recovery, Aim: leader, Missing: belowMembershipLevel,
			Does: "takes a backup under load",
			How:  "`weir backup create` and `verify`; its index must be current, and its state hash that of a server",
		}, func(ctx context.Context, s *Scene, _ []*cluster.Process, _ *rand.Rand) error {
			_, err := s.backup(ctx)
			return err
		}),
		procedure(&Kind{
			Name: "restore", Family: Recovery, Needs: ControlsServers | Rewinds, OptIn: true, Takes: Majority, Aim: allServers,
			Missing: belowMembershipLevel,
			Does:    "takes a backup, destroys all servers 1 to 3 s later, and restores the backup",
			How:     "`weir server restore FILE`, and the others join; the generation must rise, and the agents must register again",
		}, restoreBackup),
		procedure(&Kind{
			Name: "quorum-loss", Family: Recovery, Needs: ControlsServers | Rewinds, OptIn: true, Takes: Majority, Aim: allServers,
			Missing: belowMembershipLevel,
			Does:    "loses a majority of the servers, and recovers from the data directory of the survivor",
			How:     "`weir server restore --from`; the old majority comes back and must exit with 75, then joins with empty directories",
		}, loseQuorum),
	}
}

// savedState is how `weir backup verify` and `weir server restore` describe a state.
type savedState struct {
	Generation uint64 `json:"generation"`
	Index      uint64 `json:"index"`
	Hash       string `json:"state_hash"`
}

func (s *Scene) describe(ctx context.Context, args ...string) (state savedState, err error) {
	out, err := s.Cluster.Offline(ctx, append(args, "-o", "json")...)
	if err != nil {
		return state, fmt.Errorf("%w: %w", ErrViolation, err)
	}
	if err := json.Unmarshal(out, &state); err != nil || state.Index == 0 {
		return state, errors.Join(fmt.Errorf("weir %v printed no log index: %s", args, out), err)
	}
	return state, nil
}

// backup writes backupFile. It starts over if no server has the hash to compare with, as after a restart.
func (s *Scene) backup(ctx context.Context) (state savedState, err error) {
	err = eventually(ctx, "a backup", func(ctx context.Context) error {
		before, err := s.status(ctx, false)
		if err != nil {
			return err
		}
		if err := errors.Join(os.RemoveAll(s.Cluster.Path(backupFile)), s.Cluster.Command(ctx, "backup", "create", backupFile)); err != nil {
			return err
		}
		state, err = s.describe(ctx, "backup", "verify", backupFile)
		if err != nil {
			return err
		}
		if committed := before.GetHeader().GetIndex(); state.Index < committed {
			return fmt.Errorf("%w: the backup ends at entry %d, but entry %d was committed before it began", ErrViolation, state.Index, committed)
		}
		hash, err := s.Admin.HashAt(ctx, before.GetLeaderAddress(), state.Index)
		if want := fmt.Sprintf("%016x%016x", hash.GetA(), hash.GetB()); err == nil && state.Hash != want {
			return fmt.Errorf("%w: at entry %d the backup has state hash %s, and %s has %s",
				ErrViolation, state.Index, state.Hash, before.GetLeader(), want)
		}
		return err
	})
	return state, err
}

func restoreBackup(ctx context.Context, s *Scene, targets []*cluster.Process, r *rand.Rand) error {
	state, err := s.backup(ctx)
	if err != nil {
		return err
	}
	sleep(ctx, between(r, time.Second, 3*time.Second))
	halt(targets...)
	first := targets[r.IntN(len(targets))]
	if err := s.restore(ctx, first, state.Index, backupFile); err != nil {
		return err
	}
	return s.join(ctx, without(targets, first)...)
}

func loseQuorum(ctx context.Context, s *Scene, targets []*cluster.Process, r *rand.Rand) error {
	survivor := targets[r.IntN(len(targets))]
	lost, saved := without(targets, survivor), s.Cluster.Path("survivor")
	// A write that the survivor has applied gives a lower bound for the recovered index.
	if err := s.startAndCatchUp(ctx, survivor); err != nil {
		return err
	}
	before, _ := s.Admin.ServerStatus(ctx, s.Cluster.Address(survivor)) // without a response the bound is 0
	halt(lost...)
	sleep(ctx, between(r, 0, s.Lease))
	halt(survivor)
	// The restored directory has to be on the survivor's disk, for later disk faults.
	if err := errors.Join(os.RemoveAll(saved), os.CopyFS(saved, os.DirFS(s.Cluster.DataDir(survivor.Name)))); err != nil {
		return err
	}
	if err := s.restore(ctx, survivor, before.GetAppliedIndex(), "--from", saved); err != nil {
		return err
	}
	if err := s.bringBack(ctx, lost); err != nil {
		return err
	}
	return s.join(ctx, lost...)
}

// restore starts a new generation on one machine, from a state that must reach minIndex. All servers must be halted.
func (s *Scene) restore(ctx context.Context, p *cluster.Process, minIndex uint64, source ...string) error {
	c := s.Cluster
	if err := c.Wipe(p); err != nil {
		return err
	}
	state, err := s.describe(ctx, append([]string{"server", "restore", "--data", c.DataDir(p.Name), "--id", c.ServerID(p)}, source...)...)
	if err != nil {
		return err
	}
	if state.Index < minIndex {
		return fmt.Errorf("%w: the restored state ends at entry %d, but its source had entry %d", ErrViolation, state.Index, minIndex)
	}
	// The checkers tell generations apart by time, so responses of the old servers must have arrived or timed out.
	sleep(ctx, s.Lease)
	s.Restored(history.Restore{At: history.Now(), Index: state.Index})
	c.PrepareAlone(p)
	if err := resume(ctx, p); err != nil {
		return err
	}
	err = eventually(ctx, "the restored server to serve", func(ctx context.Context) error {
		status, err := s.status(ctx, false)
		if err == nil && status.GetGeneration() <= state.Generation {
			return fmt.Errorf("%w: generation %d was restored, and generation %d serves", ErrViolation, state.Generation, status.GetGeneration())
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.awaitLive(ctx, c.Agents...)
}

// bringBack starts servers of the previous generation, which must be rejected. Agents can reach them. The harness's clients
// cannot, because a response does not name its generation.
func (s *Scene) bringBack(ctx context.Context, old []*cluster.Process) error {
	defer halt(old...)
	output := map[*cluster.Process]*logTail{}
	err := inTurn(old, func(p *cluster.Process) (err error) {
		defer p.Unplug()
		s.Cluster.Hide(p)
		output[p], err = tailLog(p.LogFile)
		return errors.Join(err, resume(ctx, p))
	})
	if err != nil {
		return err
	}
	return inTurn(old, func(p *cluster.Process) error {
		if err := awaitExit(ctx, p, "exit status 75"); err != nil {
			return err
		}
		return output[p].await(ctx, supersededLine)
	})
}
