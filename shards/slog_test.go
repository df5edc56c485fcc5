package shards_test

import (
	"bytes"
	"io"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
)

func TestSlogKeepsLevelsAndAttributes(t *testing.T) {
	var out bytes.Buffer
	logger := shards.Slog(slog.New(slog.NewTextHandler(&out, nil))).Named("node").With("group", "g")
	logger.Debug("hidden")
	logger.Info("started")
	logger.Warn("slow", "shard", 3)
	logger.Error("failed", "error", io.EOF)
	require.Regexp(t, `^\S+ level=INFO msg=started group=g
\S+ level=WARN msg=slow group=g shard=3
\S+ level=ERROR msg=failed group=g error=EOF
$`, out.String())
}
