package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARawPageRejectsInvalidText(t *testing.T) {
	p := page{shape: &rowShape{}, raw: true, lastKey: make([][]byte, 1)}
	p.shape.add("id", "text", true)
	require.Nil(t, p.add([][]byte{{}}))
	require.Equal(t, ReasonEncoding, p.add([][]byte{{0xff}}).Reason)
}
