package fault

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryKindIsDescribed(t *testing.T) {
	names, can := map[string]bool{}, 0
	for _, k := range Catalogue() {
		require.False(t, names[k.Name], "%s is there twice", k.Name)
		names[k.Name] = true
		require.NotEmpty(t, k.Does, k.Name)
		require.NotEmpty(t, k.Family, k.Name)
		require.NotNil(t, k.Begin, k.Name)
		can++
		require.NotEmpty(t, k.How, k.Name)
		require.NotNil(t, k.Aim, k.Name)
		require.Positive(t, k.Most, k.Name)
	}
	require.GreaterOrEqual(t, can, 40)
}

func TestFindAcceptsFamiliesAndPrefixes(t *testing.T) {
	for given, least := range map[string]int{"kill": 4, "kill-leader": 1, "network": 15, "power": 2} {
		kinds, err := Find([]string{given})
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(kinds), least, given)
	}
	kinds, err := Find([]string{"kill", "kill-leader"})
	require.NoError(t, err)
	again, err := Find([]string{"kill"})
	require.NoError(t, err)
	require.Len(t, kinds, len(again))
	_, err = Find([]string{"kil"})
	require.ErrorContains(t, err, "unknown fault")
	_, _, err = Choose(&Environment{Release: "weir"}, []string{"restore"})
	require.ErrorContains(t, err, "would raise the feature level")
}
