package clip

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTextFitsTheLimitAndIsValid(t *testing.T) {
	for text, want := range map[string]string{"": "", "123456": "123456", "1234567": "123...", "12é567": "12...", "1\xff2": "12"} {
		require.Equal(t, want, Text(text, 6), "%q", text)
	}
}
