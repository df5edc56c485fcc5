package fsm_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// The digests in this file were produced by release 0.1.0. A mismatch means that existing logs replay differently: put
// the change behind a feature level instead of updating them.

func TestLevel1ReplaysRandomLogsAsReleased(t *testing.T) {
	sum := sha256.New()
	for seed := range uint64(10) {
		log, s := newRandomLog(seeded(seed)), fsm.New()
		for range 1000 {
			replayEntry(t, sum, s, log.Next())
		}
		require.NoError(t, logcodec.WriteSnapshot(sum, s.View()))
	}
	require.Equal(t, "965a9c5733653da15e4b532207987eb0b5e8113ad3685f0e52d510047541cac2", hex.EncodeToString(sum.Sum(nil)))
}

// replayEntry applies an entry, and adds its encoding, its verdicts and the new state hash to a digest.
func replayEntry(t *testing.T, sum hash.Hash, s *fsm.State, e fsm.Entry) []fsm.Verdict {
	data, err := logcodec.AppendEntry(nil, e.Proposals)
	require.NoError(t, err)
	verdicts := s.Apply(e)
	sum.Write(fmt.Appendf(data, "%v %s", verdicts, s.Hash()))
	return verdicts
}

func TestLevel1KeepsTheRulesThatLevel2Corrects(t *testing.T) {
	for name, want := range map[string]string{
		"dispatcher_limit":     "092570dc843a2e7d76acc20b88ff528a",
		"rename_removed_spans": "55c17edd944a58fd134bad20f95c65c1",
		"rewind_across_rename": "c779a8158afaadee7579850a9eafdac2",
		"rejected_batch":       "a5868b4c5a889628ccc83c7d33867602",
		"policy_update":        "ab281491a120aea83faa18eedb5fee3d",
	} {
		script, err := os.ReadFile("testdata/" + name + ".txt")
		require.NoError(t, err)
		requireOutput(t, runText(t, "rules 1\n\n"+string(script)+"\nhash\n"), "hash "+want)
	}
}
