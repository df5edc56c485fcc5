package shards

import (
	"context"
	"io"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// Slog returns a [Config.Logger] that writes to a logger of the standard library, whose handler selects the levels.
func Slog(logger *slog.Logger) hclog.Logger {
	adapter := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	adapter.RegisterSink(slogSink{logger})
	return adapter
}

type slogSink struct{ logger *slog.Logger }

// Accept implements hclog.SinkAdapter. Both packages space their levels evenly, and take attributes as alternating keys and values.
func (s slogSink) Accept(_ string, level hclog.Level, message string, attributes ...any) {
	const step = slog.LevelWarn - slog.LevelInfo
	s.logger.Log(context.Background(), slog.LevelInfo+step*slog.Level(level-hclog.Info), message, attributes...)
}
