package raftnode

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/weir-project/weir/fence/clock"
)

const (
	repeatInterval = time.Minute
	maxLogKeys     = 1024
)

// socketPair matches the addresses in a network error, one of which has an ephemeral port.
var socketPair = regexp.MustCompile(`\S+->\S+`)

// limitedLogger logs a repeated message once per repeatInterval, with the number of repeats it suppressed. The library
// logs every failed RPC, several per second for each unreachable peer.
type limitedLogger struct {
	hclog.Logger
	clock clock.Clock

	mu   sync.Mutex
	seen map[string]*repeats
}

type repeats struct {
	logged     clock.Reading
	suppressed int
}

// limitedLogger returns a named logger that suppresses repeats, except at debug level.
func (c *Config) limitedLogger(name string) hclog.Logger {
	log := c.Logger.Named(name)
	if log.IsDebug() || !log.IsError() {
		return log
	}
	return &limitedLogger{Logger: log, clock: c.Clock, seen: map[string]*repeats{}}
}

func (l *limitedLogger) Error(msg string, args ...any) { l.limit(hclog.Error, msg, args) }
func (l *limitedLogger) Warn(msg string, args ...any)  { l.limit(hclog.Warn, msg, args) }

// Info limits only the election messages, which name their term: they repeat for as long as quorum is lost.
func (l *limitedLogger) Info(msg string, args ...any) {
	if slices.Contains(args, "term") {
		l.limit(hclog.Info, msg, args)
		return
	}
	l.Logger.Info(msg, args...)
}

func (l *limitedLogger) limit(level hclog.Level, msg string, args []any) {
	suppressed, ok := l.admit(logKey(msg, args))
	if !ok {
		return
	}
	if suppressed > 0 {
		args = append(slices.Clip(args), "suppressed", suppressed)
	}
	l.Log(level, msg, args...)
}

func (l *limitedLogger) admit(key string) (suppressed int, ok bool) {
	now := l.clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.seen[key]; r != nil {
		if clock.MaxElapsed(r.logged, now) < repeatInterval {
			r.suppressed++
			return 0, false
		}
		suppressed = r.suppressed
	}
	if len(l.seen) >= maxLogKeys {
		clear(l.seen)
	}
	l.seen[key] = &repeats{logged: now}
	return suppressed, true
}

// logKey identifies a message by its text, peer, term and error, ignoring fields that change with every attempt.
func logKey(msg string, args []any) string {
	key := []string{msg}
	for i := 0; i+1 < len(args); i += 2 {
		switch args[i] {
		case "peer", "target", "server-id", "term", "error":
			key = append(key, socketPair.ReplaceAllString(fmt.Sprint(args[i+1]), ""))
		}
	}
	return strings.Join(key, "\x00")
}
