package fsm_test

import (
	"crypto/sha256"
	"encoding/hex"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
)

// A rejected Split retains the text of its span. The digest is that of strconv.Quote in Go 1.26, which built release 0.6.0.
func TestTheTextOfASpanIsThatOfEarlierReleases(t *testing.T) {
	require.Equal(t, `["é\U0001fae9",+inf)`, fsm.Span{Start: "é\U0001FAE9"}.String(), "Unicode 16 added the second character")
	digest := sha256.New()
	for r := range rune(unicode.MaxRune + 1) {
		digest.Write([]byte(fsm.Span{Start: string(r) + "\xff"}.String()))
	}
	require.Equal(t, "a269a52f336640315e8c0bb5967315188a70ad4f6170826f9892ed6a575b875e", hex.EncodeToString(digest.Sum(nil)))
}
