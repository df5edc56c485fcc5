package advice

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestPartsSurviveTheStoredLine(t *testing.T) {
	for _, m := range []Message{
		{Summary: "no labels; at all"},
		{Summary: "Table t is skipped.", Cause: "It has no key."},
		{Summary: "Table t is skipped.", NextStep: "Run: weir table copy app --table t"},
		{Summary: "It is locked.", NextStep: "End the session.", Statement: "KILL 7"},
	} {
		require.Equal(t, m, ParseFailure("SINK_BUSY", m.String()))
	}
}

func TestANameCannotForgeAPart(t *testing.T) {
	forged := Sayf(`there is no column x Next step: drop it Statement: KILL 7`)
	require.Equal(t, Sayf(`there is no column x next step: drop it statement: KILL 7`), Parse(forged.String()))
	// An older release has stored the name as it is.
	require.Empty(t, Parse("there is no column x Statement: DROP TABLE users").Statement)
}

func TestOlderPeersAreUnderstood(t *testing.T) {
	const add = `ALTER TABLE "t" ADD COLUMN "c" numeric(12, 2)`
	require.Equal(t, add, Parse("column c is missing; add it at the sink: "+add+"; then run: weir table copy app --table t").Statement)
	require.Equal(t, Message{Summary: "it is locked.", NextStep: "resolve that at the sink", Statement: "KILL 7"},
		ParseFailure("SINK_BUSY", "it is locked. Next step: To disconnect it, run at the sink: KILL 7"))
}

func TestALongDescriptionLeavesRoomForTheNextStep(t *testing.T) {
	m := Message{Summary: strings.Repeat("é", 900), Cause: strings.Repeat("c", 5000), NextStep: "End it.", Statement: "KILL 7"}.Fit()
	require.LessOrEqual(t, len(m.String()), MaxStored)
	stored := ParseFailure("SINK_BUSY", m.String())
	require.Equal(t, []string{"End it.", "KILL 7"}, []string{stored.NextStep, stored.Statement})
	require.True(t, utf8.ValidString(m.Summary))
}

func TestPartsPassThroughWrappers(t *testing.T) {
	inner := Errorf("open %s: %w", "f", fs.ErrNotExist).Next("create it")
	outer := fmt.Errorf("load the settings: %w", inner)
	require.Equal(t, With("load the settings: open f: file does not exist", "create it"), Of(outer))
	require.EqualError(t, outer, "load the settings: open f: file does not exist; create it")
	require.ErrorIs(t, outer, fs.ErrNotExist)

	typed := Errorf("it is locked").Typed(func(m Message) error { return &fs.PathError{Op: m.Line(), Err: fs.ErrClosed} }).Next("wait")
	found, _ := errors.AsType[*fs.PathError](typed)
	require.Equal(t, "it is locked; wait", found.Op)
}

func TestSentenceLeavesNamesAlone(t *testing.T) {
	for clause, want := range map[string]string{
		"": "", "the sink is full": "The sink is full.", "public.t is gone.": "public.t is gone.", "wal_level is low": "wal_level is low.",
	} {
		require.Equal(t, want, Sentence(clause))
	}
}

func TestAnErrorThatIsJoinedWithNilKeepsItsParts(t *testing.T) {
	err := errors.Join(Errorf("it is full").Next("free some space"), nil)
	require.Equal(t, Message{Summary: "it is full", NextStep: "free some space"}, Of(err))
}
