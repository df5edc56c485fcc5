package program

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestGeneratedProgramsAreValidAndUseEveryWord(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(1000) {
		p := Generate(seed, nil)
		parsed, err := Parse(p.String())
		require.NoError(t, err, "seed %d: %s", seed, p)
		require.Equal(t, p, parsed)
		require.Equal(t, p, Generate(seed, nil))
		for _, w := range p {
			seen[w.Name] = true
		}
	}
	for _, m := range vocabulary {
		assert.True(t, seen[m.name], "no seed has chosen %s", m.name)
	}
}

func TestExcludedCombinationsAreLeftOut(t *testing.T) {
	excluded := append(KnownFailures(), Combination{"poll|every", "kill", "!python"})
	for _, c := range excluded {
		for _, name := range strings.FieldsFunc(strings.Join(c, " "), func(r rune) bool { return strings.ContainsRune(" |!", r) }) {
			assert.Equal(t, name, meaningOf(name).name, "in %v", c)
		}
	}
	chosen := 0
	for seed := range uint64(500) {
		p := Generate(seed, excluded)
		_, err := Parse(p.String())
		require.NoError(t, err)
		for _, c := range excluded {
			require.False(t, c.Matches(p), "%s has %v", p, c)
		}
		if excluded[len(excluded)-1].Matches(Generate(seed, nil)) {
			chosen++
		}
	}
	assert.Greater(t, chosen, 10, "the seeds would have chosen it")
}

func TestShrinkKeepsOnlyTheCombination(t *testing.T) {
	bug, shrunk := Combination{"poll|consume", "action", "kill"}, 0
	for seed := range uint64(600) {
		p := Generate(seed, nil)
		if !bug.Matches(p) {
			continue
		}
		small := Shrink(p, func(trials []Program) (failed []bool) {
			for _, trial := range trials {
				_, err := Parse(trial.String())
				require.NoError(t, err)
				failed = append(failed, bug.Matches(trial))
			}
			return failed
		})
		require.True(t, bug.Matches(small), "%s became %s", p, small)
		require.False(t, slices.ContainsFunc(small, func(w Word) bool { return bug.Matches(small.Without(w.Name)) }), "%s became %s", p, small)
		shrunk++
	}
	assert.Greater(t, shrunk, 10)
}

func TestParseSaysWhatIsWrong(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "does no work",
		"poll pol":              `"pol" is no word`,
		"poll poll":             "twice",
		"poll stream":           "stream needs loop",
		"poll asyncio mysql":    "cannot be combined",
		"poll@1+2":              "takes no times",
		"poll kill":             "write kill@3+5",
		"poll kill@1+0":         "write kill@3+5",
		"poll kill@1+2s":        "write kill@3+5",
		"poll kill@99999999+10": "write kill@3+5",
	} {
		_, err := Parse(text)
		assert.ErrorContains(t, err, want, text)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("python named poll every requests action fail@3+16 kill@8+2")
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := Parse(text); err == nil {
			require.Equal(t, strings.Join(strings.Fields(strings.ReplaceAll(text, ",", " ")), " "), p.String())
		}
	})
}
