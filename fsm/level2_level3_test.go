package fsm_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// The digests in this file were produced by release 0.2.0. A mismatch means that existing logs replay differently: put
// the change behind a feature level instead of updating them.

func TestLevels2And3ReplayRandomLogsAsReleased(t *testing.T) {
	for level, want := range map[uint32]string{
		fsm.Level2: "b712aa8e6d763a4c8b6d2990addd214bd7644e5140536c7d5e88e757a760e165",
		fsm.Level3: "6ea0aa0092dbb4c26752ed00c23e147d6415112d7e47ddfd127b3a98c275a56d",
	} {
		sum := sha256.New()
		accepted := map[fsm.CommandKind]bool{}
		for seed := range uint64(10) {
			// Half of the logs start at the level. The others are upgraded with the state that level 1 has left.
			log := newUpgradedLog(seed, level, 1+300*(seed%2))
			s := fsm.New()
			for range 1000 {
				e := log.next()
				for i, v := range replayEntry(t, sum, s, e) {
					kind := e.Proposals[i].Command.Kind()
					accepted[kind] = accepted[kind] || v.OK() || v.External()
				}
			}
			require.Equal(t, level, s.Meta().Level)
			require.NoError(t, logcodec.WriteSnapshot(sum, s.View()))
		}
		require.True(t, accepted[fsm.KindUpdatePolicy])
		for kind := fsm.KindJoinServer; kind <= fsm.KindRecordVerdict && level == fsm.Level3; kind++ {
			require.True(t, accepted[kind], "no %s was accepted", kind)
		}
		require.Equal(t, want, hex.EncodeToString(sum.Sum(nil)), "level %d", level)
	}
}

func TestLevels2And3RunScenariosAsReleased(t *testing.T) {
	for _, c := range []struct {
		script string
		level  uint32
		hash   string
	}{
		{"dispatcher_limit", fsm.Level2, "6992021e4d91cbae7fef9bf9a7ade103"},
		{"rename_removed_spans", fsm.Level2, "5f71e4f238f9a2a6e88d7eba1a2978bc"},
		{"rewind_across_rename", fsm.Level2, "12d4b18b60ca3a7d37f0220d116812ad"},
		{"rejected_batch", fsm.Level2, "a5868b4c5a889628ccc83c7d33867602"},
		{"policy_update", fsm.Level2, "771085e1d9f797f009bb94a7e2ccd690"},
		{"span_policy", fsm.Level3, "8d0e9609a912875a64e7f012eef5c782"},
	} {
		script, err := os.ReadFile("testdata/" + c.script + ".txt")
		require.NoError(t, err)
		out := runText(t, fmt.Sprintf("rules %d\n\n%s\nhash\n", c.level, script))
		requireOutput(t, out, "hash "+c.hash)
	}
}

// upgradedLog is a random log that raises the feature level after a given entry. From then on it mixes in the commands
// of levels 2 and 3, which randomLog does not generate.
type upgradedLog struct {
	random       *randomLog
	pick         func(n int) int
	level        uint32
	upgradeAfter uint64
}

func newUpgradedLog(seed uint64, level uint32, upgradeAfter uint64) *upgradedLog {
	pick := seeded(seed)
	return &upgradedLog{random: newRandomLog(pick), pick: pick, level: level, upgradeAfter: upgradeAfter}
}

func (l *upgradedLog) next() fsm.Entry {
	state := l.random.State()
	meta := state.Meta()
	e := fsm.Entry{Index: meta.Index + 1, Term: meta.RaftTerm}
	switch {
	case meta.Index >= l.upgradeAfter && meta.Level < l.level:
		for _, server := range []fsm.ServerID{"s1", "s2", "s3"} {
			e.Proposals = append(e.Proposals, fsm.Proposal{Command: &fsm.AnnounceServer{Server: server, HighestLevel: l.level}})
		}
		e.Proposals = append(e.Proposals, fsm.Proposal{Command: &fsm.SetFeatureLevel{Level: l.level}})
	case meta.Level == l.level && l.pick(4) == 0:
		e.Proposals = []fsm.Proposal{l.request()}
	default:
		return l.random.Next()
	}
	for i := range e.Proposals {
		e.Proposals[i].Term = meta.Term
	}
	state.Apply(e)
	return e
}

// request reuses request ids and fingerprints, so that some requests are retries and some conflict.
func (l *upgradedLog) request() fsm.Proposal {
	p := fsm.Proposal{Level: l.level, By: "random", Command: l.command()}
	if l.pick(2) == 0 {
		p.Request = fsm.RequestID(fmt.Sprintf("planned%d", l.pick(20)))
		p.RequestTimeMS = l.random.State().RequestTimeMS()
		p.Fingerprint = fsm.Digest{A: uint64(l.pick(2)), B: uint64(2 * l.pick(2))}
	}
	return p
}

// command may return a command of level 3 at level 2, which pins its rejection.
func (l *upgradedLog) command() fsm.Command {
	server := fmt.Sprintf("s%d", 1+l.pick(8))
	feed := fsm.Changefeed{Name: fmt.Sprintf("f%d", 1+l.pick(4))}
	feeds := slices.Collect(l.random.State().Changefeeds())
	if len(feeds) > 0 && l.pick(2) == 0 {
		feed = feeds[l.pick(len(feeds))]
	}
	create := fsm.CreateChangefeed{
		Name: feed.Name, Source: fmt.Sprintf("postgres://db%d/app", l.pick(3)), Sink: "sqlite:/" + feed.Name, SinkFenced: true,
		Start: fsm.At(uint64(l.pick(100))), Tables: []fsm.TableSpec{{Schema: "public", Name: "t1", SplitKeys: []string{"m"}}},
	}
	settings := []fsm.PolicySetting{
		{Name: "keep_barriers", Value: uint64(l.pick(6))},
		{Name: "keep_operators", Value: uint64(l.pick(30))},
		{Name: "max_dispatchers", Value: uint64(20 + l.pick(40))},
		{Name: "split_rows_per_second", Value: uint64(l.pick(1000))},
		{Name: "merge_rows_per_second", Value: uint64(l.pick(200))},
		{Name: "load_window_ms", Value: uint64(l.pick(30_000))},
	}
	commands := []fsm.Command{
		&fsm.UpdatePolicy{Settings: []fsm.PolicySetting{settings[l.pick(len(settings))]}},
		&fsm.JoinServer{
			Server: fsm.ServerID(server), Address: server + ":7401", RaftAddress: server + ":7421",
			Directory: fmt.Sprintf("directory%d", l.pick(2)), HighestLevel: uint32(2 + l.pick(2)), Member: l.pick(2) == 0,
		},
		&fsm.RemoveServer{Server: fsm.ServerID(server), Done: l.pick(4) == 0},
		&fsm.ReserveChangefeed{Create: create},
		&fsm.CommitChangefeed{ID: feed.ID, Create: create},
		&fsm.CommitChangefeed{ID: feed.ID, Create: create},
		&fsm.UpdateChangefeed{Name: feed.Name, Source: create.Source},
		&fsm.AddTables{Changefeed: feed.Name, Start: create.Start, Tables: []fsm.TableSpec{{Schema: "public", Name: "t2"}}},
		&fsm.AdvanceCleanup{ID: feed.ID, Step: fsm.CleanupStep(1 + l.pick(3)), Reason: "SOURCE_UNREACHABLE", Detail: "timeout"},
		fsm.RecordFailure("SOURCE_UNREACHABLE", "timeout"),
	}
	if l.pick(40) == 0 {
		return &fsm.AbandonChangefeed{Name: feed.Name, ID: feed.ID}
	}
	return commands[l.pick(len(commands))]
}
