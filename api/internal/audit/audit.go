// Package audit logs who has changed what, and who was denied.
//
// A call that may have changed something always gets a complete line. Whoever can make such calls can fill the Raft log as well, so a limit
// would protect nothing. The other records are brief and have a bounded rate, so that a flood cannot fill a disk. Two levels of token
// buckets keep it from hiding other records: each source (a caller, a method and a result) has its own, and each of two classes has a
// larger one. Omitted records are counted, and the counts are logged.
package audit

import (
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/base/redact"
)

// OK is the result of a call that has succeeded.
const OK = "OK"

const (
	// The bursts in lines, and the times after which there is room for another line.
	sourceBurst, sourceEvery = 500, 10 * time.Second
	classBurst, classEvery   = 5000, 2 * time.Second
	// failureBurst replaces sourceBurst for failed calls, which clients repeat.
	failureBurst = 20

	maxSources = 4096
	// Each reportEvery, at most maxReports sources get a line that counts their omitted records. The others share one.
	reportEvery = time.Minute
	maxReports  = 10
)

// Record describes one call.
type Record struct {
	// Caller is zero without TLS, and if the certificate is not trusted.
	Caller  identity.Identity
	Address net.Addr
	// Via is the server that has forwarded the call. Address is then that server's, and its own record has the client's.
	Via    string
	Method string
	// Request is nil if the call has ended before its request was decoded.
	Request   proto.Message
	RequestID string
	// Shards has GROUP/SHARD for each shard that the request names only by its id, which cannot be looked up once the shard is gone.
	Shards []string
	// Result is OK or a reason code.
	Result, Error string
	Index         uint64
	Replayed      bool
	RejectedItems int
	// Routine marks the calls that nodes make by themselves, and InDoubt a failed call that may have taken effect nevertheless.
	Routine, InDoubt bool
}

func (r *Record) isChange() bool { return !r.Routine && (r.Result == OK || r.InDoubt) }

type class int

const (
	byNode class = iota
	failed
	classes
)

func (r *Record) class() class {
	if r.Result == OK {
		return byNode
	}
	return failed
}

type source struct {
	caller         identity.Identity
	method, result string
}

type allowance struct {
	limiter *rate.Limiter
	omitted int
}

// Log is safe for concurrent use.
type Log struct {
	logger, changes hclog.Logger

	mu       sync.Mutex
	classes  [classes]allowance
	sources  map[source]*allowance
	reported time.Time
}

// New returns a log that writes at the level info. The changes go to a logger of their own, so that they need not share the other's level.
func New(logger, changes hclog.Logger) *Log {
	l := &Log{logger: logger, changes: changes, sources: map[source]*allowance{}}
	for i := range l.classes {
		l.classes[i].limiter = rate.NewLimiter(rate.Every(classEvery), classBurst)
	}
	return l
}

// Write logs a record, or counts it as omitted.
func (l *Log) Write(r *Record, now time.Time) {
	switch {
	case r.isChange():
		l.changes.Info("call", r.fields(complete())...)
	case l.logger.IsInfo() && l.admit(r, now):
		l.logger.Info("call", r.fields(brief())...)
	}
}

func (r *Record) fields(size limits) []any {
	const mostKeys = 12
	fields := append(make([]any, 0, 2*mostKeys), "caller", nameOf(r.Caller))
	if r.Address != nil {
		fields = append(fields, "address", r.Address.String())
	}
	fields = appendSet(fields, "via", r.Via)
	fields = append(fields, "method", r.Method)
	fields = appendSet(fields, "request", describe(r.Request, size))
	fields = appendSet(fields, "shard", strings.Join(r.Shards[:min(len(r.Shards), size.items)], ","))
	fields = appendSet(fields, "request_id", redact.Truncated(r.RequestID, size.value))
	fields = append(fields, "result", r.Result)
	fields = appendSet(fields, "index", r.Index)
	fields = appendSet(fields, "replayed", r.Replayed)
	fields = appendSet(fields, "rejected_items", r.RejectedItems)
	return appendSet(fields, "detail", redact.Truncated(r.Error, brief().value))
}

func appendSet[T comparable](fields []any, key string, value T) []any {
	var zero T
	if value == zero {
		return fields
	}
	return append(fields, key, value)
}

func nameOf(caller identity.Identity) string {
	if caller == (identity.Identity{}) {
		return "anonymous"
	}
	return caller.String()
}

func (l *Log) admit(r *Record, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	key, shared := source{r.Caller, r.Method, r.Result}, &l.classes[r.class()]
	own := l.sources[key]
	if own == nil && len(l.sources) < maxSources {
		burst := sourceBurst
		if r.class() == failed {
			burst = failureBurst
		}
		own = &allowance{limiter: rate.NewLimiter(rate.Every(sourceEvery), burst)}
		l.sources[key] = own
	}
	switch {
	case (own == nil || own.limiter.AllowN(now, 1)) && shared.limiter.AllowN(now, 1):
		return true
	case own == nil:
		shared.omitted++
	default:
		own.omitted++
	}
	return false
}

// Sweep reports the omitted records if that is due, and forgets idle sources. Call it every few seconds.
func (l *Log) Sweep(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.reported) < reportEvery {
		return
	}
	l.reported = now
	l.report()
	for key, a := range l.sources {
		if a.limiter.TokensAt(now) >= float64(a.limiter.Burst()) {
			delete(l.sources, key)
		}
	}
}

// Flush reports the omitted records at once.
func (l *Log) Flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.report()
}

func (l *Log) report() {
	const message = "calls omitted"
	lines, others := 0, 0
	for key, a := range l.sources {
		if a.omitted > 0 && lines < maxReports {
			lines++
			l.logger.Info(message, "caller", nameOf(key.caller), "method", key.method, "result", key.result, "count", a.omitted)
		} else {
			others += a.omitted
		}
		a.omitted = 0
	}
	for i := range l.classes {
		others += l.classes[i].omitted
		l.classes[i].omitted = 0
	}
	if others > 0 {
		l.logger.Info(message, "count", others)
	}
}
