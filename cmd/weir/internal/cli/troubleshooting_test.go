package cli

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fence/clock"
	"github.com/weir-project/weir/internal/testing/cluster"
	"github.com/weir-project/weir/internal/testing/testflag"
	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/service"
	"github.com/weir-project/weir/shards/shardsql"
)

const troubleshootingPage = "../../../../docs/shards/troubleshooting.md"

// stage is a cluster with the group "orders", on which a test makes real workers fail.
type stage struct {
	*rig

	net *cluster.Network
	// connect returns the configuration of a worker on the named host.
	connect func(host string) shards.Config
}

func newStage(t *testing.T) *stage {
	time.Sleep(time.Until(time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC)))
	c := cluster.Start(t, cluster.Config{Servers: 1})
	s := &stage{net: c.Net, rig: &rig{t: t, timeout: "1m", dial: func(ctx context.Context, _ string) (net.Conn, error) {
		return c.Net.Dialer("cli")(ctx, c.Servers[0].Address())
	}}}
	s.connect = func(host string) shards.Config {
		return shards.Config{Servers: c.Addresses(), Dial: c.Net.Dialer(host), Clock: clock.NewBubble()}
	}
	s.must("group create orders --shards 4")
	return s
}

func (s *stage) config(name string, adjust ...func(*shards.Config)) shards.Config {
	config := s.connect(name)
	config.Group, config.Name, config.Logger, config.Process = "orders", name, hclog.NewNullLogger(), new(shards.Process)
	for _, change := range adjust {
		change(&config)
	}
	return config
}

// background runs f until the test ends.
func (s *stage) background(f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(s.t.Context()) })
	s.t.Cleanup(running.Wait)
}

// work starts a worker, and gives it the time to get its shards.
func (s *stage) work(name string, handler shards.Handler, adjust ...func(*shards.Config)) {
	config := s.config(name, adjust...)
	s.background(func(ctx context.Context) { _ = shards.Run(ctx, config, handler) })
	time.Sleep(time.Second)
}

func idle(ctx context.Context, _ *shards.Shard) error {
	<-ctx.Done()
	return nil
}

// inShard2 runs the handler for one shard, and lets the others idle.
func inShard2(handler shards.Handler) shards.Handler {
	return func(ctx context.Context, s *shards.Shard) error {
		if s.Name() != "2" {
			return idle(ctx, s)
		}
		return handler(ctx, s)
	}
}

func failAfter(d time.Duration, err error) shards.Handler {
	return func(ctx context.Context, _ *shards.Shard) error {
		_ = clock.Sleep(ctx, clock.SystemTimers{}, d)
		return err
	}
}

// crash keeps three workers running. The shard 2 kills each of them, the given time after it has started there.
func (s *stage) crash(after time.Duration) {
	for i := range 3 {
		s.background(func(ctx context.Context) {
			for start := 0; ctx.Err() == nil; start++ {
				host := fmt.Sprint("w", i+1, "-", start)
				life, die := context.WithCancel(ctx)
				_ = shards.Run(life, s.config(host, func(c *shards.Config) { c.Lease = 2 * time.Second }), inShard2(func(ctx context.Context, _ *shards.Shard) error {
					if clock.Sleep(ctx, clock.SystemTimers{}, after) == nil {
						s.net.Partition(host, "s1")
						die()
					}
					return nil
				}))
				die()
			}
		})
	}
}

// serve starts a service that cannot reach its peers, and sends it five requests a second for its own keys.
func (s *stage) serve(name string, config service.Config[int], handle func(*service.Service[int], *http.Request) int) {
	config.Worker = s.config(name, func(c *shards.Config) { c.Address = name + ":8080" })
	config.DialPeer = func(context.Context, string) (net.Conn, error) { return nil, errors.New("connection refused") }
	svc, err := service.New(config)
	require.NoError(s.t, err)
	s.t.Cleanup(svc.Close)
	s.background(func(ctx context.Context) { _ = svc.Run(ctx) })
	time.Sleep(time.Second)
	if handle == nil {
		return
	}
	handler := svc.HTTP(func(r *http.Request) string { return r.URL.Path },
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(handle(svc, r)) }))
	s.background(func(ctx context.Context) {
		for key := 0; clock.Sleep(ctx, clock.SystemTimers{}, time.Second/5) == nil; key++ {
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint("/", key), nil))
		}
	})
}

// outage is the error of a store that returns when the test ends, because a service would not shut down before that.
func (s *stage) outage() error {
	if s.t.Context().Err() == nil {
		return errRefused
	}
	return nil
}

func (s *stage) sqlite() *sql.DB {
	db, err := sql.Open("sqlite", filepath.Join(s.t.TempDir(), "orders.db"))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}

func (s *stage) exec(db *sql.DB, statement string) {
	_, err := db.ExecContext(s.t.Context(), statement)
	require.NoError(s.t, err)
}

// polling runs the statements in each transaction of shard 2, and ignores their errors.
func polling(db *sql.DB, statements ...string) shards.Handler {
	return inShard2(func(ctx context.Context, s *shards.Shard) error {
		return shardsql.Poll(ctx, db, s, func(ctx context.Context, tx *sql.Tx) (int, error) {
			for _, statement := range statements {
				_, _ = tx.ExecContext(ctx, statement)
			}
			return 0, nil
		})
	})
}

const autoincrement = "INTEGER PRIMARY KEY AUTOINCREMENT"

// withEvents creates the table that consuming names.
func (s *stage) withEvents(db *sql.DB, definition string) *sql.DB {
	s.exec(db, "CREATE TABLE events (id "+definition+")")
	return db
}

// consuming takes the events with the given ids in shard 2.
func consuming(db *sql.DB, ids ...int64) shards.Handler {
	return inShard2(func(ctx context.Context, s *shards.Shard) error {
		events := shardsql.Events{Table: "events", Column: "id"}
		return shardsql.Consume(ctx, db, s, "billing", events, func(_ context.Context, _ *sql.Tx, cursor *shardsql.Cursor) error {
			for _, id := range ids {
				if id > cursor.After().ID {
					cursor.Take(2, shardsql.Position{ID: id})
				}
			}
			return nil
		})
	})
}

func withLag(lag time.Duration, err error) func(*shards.Config) {
	return func(c *shards.Config) {
		c.Lag = shards.Lag{Limit: time.Minute, Measure: func(context.Context, []shards.Assignment) (map[string]time.Duration, error) {
			return map[string]time.Duration{"2": lag}, err
		}}
	}
}

func resizable(c *shards.Config) { c.Resizable = true }

var errRefused = errors.New("dial tcp 10.0.0.9:5432: connection refused")

// concernIncidents stage the reason codes that head a concern.
var concernIncidents = map[string]func(*stage){
	"NO_WORKER": func(*stage) { time.Sleep(5 * time.Second) },
	"SHARD_UNOWNED": func(s *stage) {
		s.work("w1", idle)
		s.work("w2", idle)
		time.Sleep(10 * time.Second)
		s.net.Partition("w2", "s1")
	},
	"SHARD_CAPACITY": func(s *stage) {
		s.must("group update orders --max-shards-per-worker 3")
		s.work("w1", idle)
	},
	"WORKERS_REJECTED": func(s *stage) {
		s.work("w1", idle, resizable)
		s.must("group resize orders --shards 8 --wait")
		s.work("w2", idle)
	},
	"WORKERS_WITHOUT_GROUP": func(s *stage) {
		s.work("w1", idle)
		s.must("group remove orders --yes")
	},
	"WORKERS_INELIGIBLE": func(s *stage) {
		s.must("group update orders --require region=eu")
		s.work("w1", idle, func(c *shards.Config) { c.Labels = map[string]string{"region": "eu"} })
		s.work("w2", idle)
	},
	"DRAIN_BLOCKED": func(s *stage) {
		s.work("w1", idle)
		s.run("group drain orders w1")
	},
	"GROUP_PAUSED": func(s *stage) { s.must("group pause orders") },
	"SHARD_PARKED": func(s *stage) {
		s.work("w1", inShard2(failAfter(0, shards.Fatal(errors.New("order 1017 has no currency")))))
	},
	"SHARD_FAILING": func(s *stage) {
		s.work("w1", inShard2(failAfter(0, errors.New("decode order 1017: unexpected end of JSON input"))))
	},
	"SHARD_RESTARTING": func(s *stage) {
		s.work("w1", inShard2(failAfter(5*time.Second, errors.New("publish: connection reset by peer"))))
	},
	"NODE_SUSPECT": func(s *stage) {
		s.work("w1", idle)
		s.work("w2", failAfter(0, errors.New("open /etc/orders/broker.key: permission denied")))
	},
	"SHARD_STALLED":    func(s *stage) { s.work("w1", idle, withLag(67*time.Second, nil)) },
	"SHARD_ISOLATED":   func(s *stage) { s.crash(time.Second) },
	"WORKERS_CRASHING": func(s *stage) { s.crash(20 * time.Second) },
	"WARM_UP_FAILING": func(s *stage) {
		s.work("w1", idle)
		s.work("w2", idle, func(c *shards.Config) {
			c.WarmUp = func(context.Context, shards.Assignment) (any, error) { return nil, errRefused }
		})
	},
	"RESIZE_WAITING": func(s *stage) {
		s.work("w1", idle, resizable)
		s.must("group park orders 2")
		s.must("group resize orders --shards 8")
	},
	"BARRIER_WAITING": func(s *stage) {
		s.work("w1", withoutShard2)
		s.must("group barrier orders checkpoint-17 --no-wait")
	},
	"BARRIER_TIMED_OUT": func(s *stage) {
		s.work("w1", withoutShard2)
		s.must("group barrier orders checkpoint-17 --no-wait --deadline 5s")
	},
	"CHECKPOINT_OVERDUE": func(s *stage) {
		s.work("w1", arriving(""), func(c *shards.Config) {
			c.OnCheckpoint = func(context.Context, *shards.Shard, shards.Barrier) error { return errRefused }
		})
		s.must("group barrier orders checkpoint-17 --checkpoint --no-wait")
	},
	"BARRIER_BLOCKED": func(s *stage) {
		s.work("w1", arriving(""), withAction(func(context.Context) error { return nil }))
		s.must("group park orders 2")
	},
	"WATERMARK_HELD": func(s *stage) {
		s.work("w1", func(ctx context.Context, shard *shards.Shard) error {
			shard.Advance(1000)
			return idle(ctx, shard)
		})
		s.must("group watermark orders --wait 1000")
		s.must("group park orders 2")
	},
	"BARRIER_ACTION_FAILED": func(s *stage) {
		s.work("w1", arriving(""), withAction(func(context.Context) error { return errRefused }))
		s.must("group barrier orders checkpoint-17 --no-wait")
	},
	"WORKER_MAY_CONTINUE": func(s *stage) {
		db := s.sqlite()
		s.work("w1", idle, func(c *shards.Config) { c.Failsafe = shardsql.Failsafe(db, time.Hour) })
		s.net.Partition("w1", "s1")
	},
	"WORKER_UNREACHABLE": func(s *stage) {
		s.serve("w1", service.Config[int]{}, nil)
		s.serve("w2", service.Config[int]{}, nil)
	},
	"REQUESTS_FAILING": func(s *stage) {
		s.serve("w1", service.Config[int]{}, func(*service.Service[int], *http.Request) int { return http.StatusInternalServerError })
	},
	"SHARD_SAVING": func(s *stage) {
		s.serve("w1", service.Config[int]{Save: func(_ context.Context, o *service.Owned[int]) error {
			return map[string]error{"2": s.outage()}[o.Name()]
		}}, nil)
		s.must("group pause orders")
	},
	"FLUSH_FAILED": func(s *stage) {
		db := s.sqlite()
		s.serve("w1", service.Config[int]{Save: func(ctx context.Context, o *service.Owned[int]) error {
			if o.Name() != "2" {
				return nil
			}
			nothing := func(context.Context, *sql.Tx) error { return nil }
			require.NoError(s.t, shardsql.Do(ctx, db, o.Shard, nothing))
			s.exec(db, "UPDATE weir_shard_fence SET epoch = epoch + 1")
			return shardsql.Do(ctx, db, o.Shard, nothing)
		}}, nil)
		s.must("group park orders 2")
	},
}

// problemIncidents stage the reason codes of single shards.
var problemIncidents = map[string]func(*stage){
	"HANDLER_FAILED":   concernIncidents["SHARD_FAILING"],
	"HANDLER_RETURNED": func(s *stage) { s.work("w1", inShard2(failAfter(0, nil))) },
	"HANDLER_PANICKED": func(s *stage) {
		s.work("w1", inShard2(func(context.Context, *shards.Shard) error { panic("order 1017 has no customer") }))
	},
	"HANDLER_STUCK": func(s *stage) { s.work("w1", idle, func(c *shards.Config) { c.ProgressDeadline = 30 * time.Second }) },
	"HANDLER_RETRYING": func(s *stage) {
		var starts atomic.Int32
		s.work("w1", inShard2(func(ctx context.Context, shard *shards.Shard) error {
			if starts.Add(1) == 1 {
				return errRefused
			}
			return idle(ctx, shard)
		}), func(c *shards.Config) { c.ProgressDeadline = time.Hour })
	},
	"HANDLER_HUNG": func(s *stage) {
		s.work("w1", inShard2(func(_ context.Context, shard *shards.Shard) error { return idle(s.t.Context(), shard) }),
			func(c *shards.Config) { c.Abort = func(error) {} })
		s.work("w2", idle)
		s.run("group drain orders w1")
	},
	"PARKED_ON_REQUEST": func(s *stage) { s.must("group park orders 2") },
	"SHARD_LAGGING":     concernIncidents["SHARD_STALLED"],
	"SHARD_LAG_UNKNOWN": func(s *stage) { s.work("w1", idle, withLag(0, errRefused)) },
	"EVICTION_FAILING": func(s *stage) {
		keys := &service.Keyed[int]{
			MaxIdle: time.Second, Load: func(context.Context, *shards.Shard, string) (int, error) { return 0, nil },
			Evict: func(context.Context, *shards.Shard, string, int) error { return s.outage() },
		}
		s.serve("w1", service.Config[int]{}, func(_ *service.Service[int], r *http.Request) int {
			_ = keys.Do(r.Context(), r.URL.Path, func(context.Context, int) error { return nil })
			return http.StatusOK
		})
	},
	"SHARD_DATABASE_WAIT": func(s *stage) {
		db := s.sqlite()
		db.SetMaxOpenConns(1)
		occupied, err := db.Conn(s.t.Context())
		require.NoError(s.t, err)
		s.t.Cleanup(func() { _ = occupied.Close() })
		s.work("w1", polling(db))
	},
	"SHARD_TX_FAILING": func(s *stage) {
		db := s.sqlite()
		s.work("w1", inShard2(func(ctx context.Context, shard *shards.Shard) error {
			for clock.Sleep(ctx, clock.SystemTimers{}, time.Second) == nil {
				_ = shardsql.Do(ctx, db, shard, func(context.Context, *sql.Tx) error { return errors.New("order 1017 has no currency") })
			}
			return nil
		}))
	},
	"SHARD_FENCE_UNAVAILABLE": func(s *stage) { s.work("w1", polling(s.sqlite()), func(c *shards.Config) { c.ForbidDDL = true }) },
	"SHARD_CLAIMED_BY_OTHER": func(s *stage) {
		db := s.sqlite()
		s.work("w1", polling(db))
		s.must("group pause orders")
		time.Sleep(time.Second)
		s.exec(db, "UPDATE weir_shard_fence SET cluster = 'staging'")
		s.must("group resume orders")
	},
	"SHARD_CLAIM_LOST": func(s *stage) {
		db := s.sqlite()
		s.work("w1", polling(db))
		s.exec(db, "DELETE FROM weir_shard_fence")
	},
	"SHARD_TABLE_REPLACED": func(s *stage) {
		db := s.sqlite()
		s.work("w1", polling(db))
		s.exec(db, "DROP TABLE weir_shard_fence")
	},
	"SHARD_CURSOR_LOST": func(s *stage) {
		db := s.sqlite()
		s.work("w1", consuming(s.withEvents(db, autoincrement)))
		time.Sleep(5 * time.Second)
		s.exec(db, "DELETE FROM weir_shard_cursor")
	},
	"SHARD_CURSOR_MISUSED": func(s *stage) { s.work("w1", consuming(s.withEvents(s.sqlite(), autoincrement), 8, 7)) },
	"SHARD_CURSOR_UNSAFE":  func(s *stage) { s.work("w1", consuming(s.withEvents(s.sqlite(), "BIGINT PRIMARY KEY"))) },
	"SHARD_CURSOR_AHEAD": func(s *stage) {
		db := s.withEvents(s.sqlite(), autoincrement)
		s.exec(db, "INSERT INTO events VALUES (5000)")
		s.work("w1", consuming(db, 5000))
		time.Sleep(5 * time.Second)
		s.exec(db, "DELETE FROM events; DELETE FROM sqlite_sequence; INSERT INTO events DEFAULT VALUES")
	},
	"SHARD_CURSOR_SKIPPED": func(s *stage) {
		db := s.withEvents(s.sqlite(), autoincrement)
		s.exec(db, "INSERT INTO events VALUES (1), (51)")
		s.work("w1", consuming(db, 1, 51))
		time.Sleep(5 * time.Second)
		s.exec(db, "INSERT INTO events VALUES (2), (3), (4), (17)")
	},
}

// serverIncidents are staged in real time, by a test with the tag full. pythonIncidents are not checked here.
var (
	serverIncidents = []string{
		"SHARD_CLAIM_BLOCKED", "SHARD_COMMIT_UNKNOWN", "SHARD_CONNECTION_UNSUPPORTED", "SHARD_CURSOR_BLOCKED", "SHARD_STATEMENT_REFUSED",
		"SHARD_TX_ENDED", "SHARD_TX_IDLE", "SHARD_TX_ROLLED_BACK",
	}
	pythonIncidents = []string{"SHARD_ERRORS_CAUGHT"}
)

// await runs a command until its output has a match.
func (s *stage) await(command, pattern string) string {
	var output string
	for range 4 * 300 {
		output = s.must(command).stdout
		if found := regexp.MustCompile(pattern).FindStringSubmatch(output); found != nil {
			return found[1]
		}
		time.Sleep(time.Second / 4)
	}
	s.t.Fatalf("weir %s does not print %s, but:\n%s", command, pattern, output)
	return ""
}

func (s *stage) awaitConcern(code string) string {
	return s.await("status", `(?m)(^(?:Warning|Action required): (?:.*\n +)?.*\[`+code+`\]\n(?:  .*\n)+)`)
}

func (s *stage) awaitProblem(code string) string {
	problem := s.await("group shards orders", `(?m)^\d .*?  ((?:\S+ )*`+code+`\b.*(?:\n .*)*)`)
	return strings.Join(show.Paragraph("", strings.Join(strings.Fields(problem), " ")), "\n") + "\n"
}

var pageLock sync.Mutex

// requireOnPage compares the output that follows a code's heading. Numbers may differ, and with them the line breaks.
func requireOnPage(t *testing.T, code, output string) {
	pageLock.Lock()
	defer pageLock.Unlock()
	raw, err := os.ReadFile(troubleshootingPage)
	require.NoError(t, err)
	at := regexp.MustCompile("(?s)\n### " + code + "\n\n```text\n(.*?)```").FindSubmatchIndex(raw)
	require.NotNil(t, at, "the page has no entry that begins with output")
	essence := func(text string) string {
		return strings.Join(strings.Fields(regexp.MustCompile(`\d[\d.]*`).ReplaceAllString(text, "0")), " ")
	}
	shown := string(raw[at[2]:at[3]])
	if testflag.Update() && essence(shown) != essence(output) {
		require.NoError(t, os.WriteFile(troubleshootingPage, slices.Concat(raw[:at[2]], []byte(output), raw[at[3]:]), 0o600))
		return
	}
	require.Equal(t, essence(shown), essence(output), "the page is stale: run this test with -update")
}

func TestReferenceOfTroubleshooting(t *testing.T) {
	for code, cause := range concernIncidents {
		t.Run(code, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage(t)
				cause(s)
				output := s.awaitConcern(code)
				require.Contains(t, output, "/docs/shards/troubleshooting.md#"+strings.ToLower(code)+"\n")
				// A reader comes to the entry from the concern, so the page shows only its heading.
				heading, _, _ := strings.Cut(output, "["+code+"]\n")
				requireOnPage(t, code, heading+"["+code+"]\n")
			})
		})
	}
	for code, cause := range problemIncidents {
		t.Run(code, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage(t)
				cause(s)
				requireOnPage(t, code, s.awaitProblem(code))
			})
		})
	}
}

// A status links to the entry of its reason code, so a new code needs one.
func TestEveryConcernOfAGroupHasAnEntry(t *testing.T) {
	staged := slices.Concat(slices.Collect(maps.Keys(concernIncidents)), slices.Collect(maps.Keys(problemIncidents)), serverIncidents, pythonIncidents)
	find := func(pattern, files string) (codes []string) {
		paths, err := filepath.Glob(files)
		require.NoError(t, err)
		for _, path := range paths {
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
				codes = append(codes, string(match[1]))
			}
		}
		require.NotEmpty(t, codes)
		return codes
	}
	require.ElementsMatch(t, staged, find(`\n### ([A-Z_]+)\n`, troubleshootingPage))
	require.Subset(t, staged, find(`Reason\w+ += "([A-Z_]+)"`, "../../../../leader/grouphealth/*.go"))
}
