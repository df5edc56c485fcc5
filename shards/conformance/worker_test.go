//go:build full

package conformance

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	_ "modernc.org/sqlite"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardsql"
)

// goWorker is the worker of docs/reference/conformance.md on the package shards. Its fields are those of WEIR_CONFORMANCE.
type goWorker struct {
	Callbacks, Name, Address  string
	Labels                    map[string]string
	Weight                    uint32
	Count                     int
	Resizable, Probes, Router bool
	Barriers, Transactions    bool
	ReportsReady              bool `json:"reports_ready"`
	Lease                     int  `json:"lease_ms"`
	MaxWrite                  int  `json:"max_write_ms"`
	StopGrace                 int  `json:"stop_grace_ms"`
	ProgressDeadline          int  `json:"progress_deadline_ms"`
	WarmUp                    int  `json:"warm_up_ms"`
	Failsafe                  int  `json:"failsafe_ms"`
	LagLimit                  int  `json:"lag_limit_ms"`
}

var errReturn = errors.New("return without an error")

func runWorker() error {
	var w goWorker
	if err := json.Unmarshal([]byte(os.Getenv("WEIR_CONFORMANCE")), &w); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	config := shards.Config{
		Group: Group, Name: w.Name, Address: w.Address, Labels: w.Labels, Weight: w.Weight, Count: w.Count, Resizable: w.Resizable,
		ReportsReady: w.ReportsReady, Lease: ms(w.Lease), MaxWrite: ms(w.MaxWrite), StopGrace: ms(w.StopGrace),
		ProgressDeadline: ms(w.ProgressDeadline), WarmUpTimeout: ms(w.WarmUp),
		Failsafe: shards.Failsafe{
			Limit:   ms(w.Failsafe),
			Claim:   func(ctx context.Context, s *shards.Shard) error { return w.ask(ctx, "claim?shard="+s.Name()) },
			Confirm: func(ctx context.Context, s *shards.Shard) error { return w.ask(ctx, "confirm?shard="+s.Name()) },
		},
	}
	if w.Barriers {
		config.OnBarrier = w.act
		config.BarrierCommitted = func(ctx context.Context, s *shards.Shard, _ string) (bool, error) {
			reply, err := w.replyTo(ctx, "committed?shard="+s.Name())
			return reply == "yes", err
		}
	}
	if w.LagLimit > 0 {
		config.Lag = shards.Lag{Measure: w.measure, Limit: ms(w.LagLimit)}
	}
	if w.WarmUp > 0 {
		config.WarmUp = func(ctx context.Context, a shards.Assignment) (any, error) {
			context.AfterFunc(ctx, func() { _ = w.ask(context.Background(), "discard?shard="+a.Name) })
			return "ok", w.ask(ctx, "warm-up?shard="+a.Name)
		}
	}
	if w.Probes {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		go func() { _ = http.Serve(listener, shards.DefaultProcess) }()
		if err := w.ask(ctx, fmt.Sprint("probes?port=", listener.Addr().(*net.TCPAddr).Port)); err != nil {
			return err
		}
	}
	if w.Router {
		router, err := shards.NewRouter(config)
		if err != nil {
			return err
		}
		defer router.Close()
		go w.route(ctx, router)
	}
	return shards.Run(ctx, config, w.handle)
}

func (w *goWorker) route(ctx context.Context, router *shards.Router) {
	for ctx.Err() == nil {
		lookup, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		owner, _ := router.Owner(lookup, "order-17") // after an error, the address is empty
		cancel()
		_ = w.ask(ctx, "route?address="+owner.Address)
		time.Sleep(20 * time.Millisecond)
	}
}

func (w *goWorker) measure(ctx context.Context, owned []shards.Assignment) (map[string]time.Duration, error) {
	lags := map[string]time.Duration{}
	for _, shard := range owned {
		reply, err := w.replyTo(ctx, "lag?shard="+shard.Name)
		if err != nil {
			return nil, err
		}
		if lag, err := time.ParseDuration(reply + "ms"); err == nil {
			lags[shard.Name] = lag
		}
	}
	return lags, nil
}

func (w *goWorker) act(ctx context.Context, s *shards.Shard, b shards.Barrier) error {
	var values []string
	for _, a := range b.Arrivals {
		values = append(values, fmt.Sprintf("%s/%d:%s", a.Shard, a.Count, a.Value))
	}
	return w.ask(ctx, "action?shard="+s.Name()+"&name="+b.Name+"&values="+strings.Join(values, ","))
}

// meet reads the shard's stream, and arrives at a barrier if there is one. found is the last barrier of the stream.
func (w *goWorker) meet(ctx context.Context, s *shards.Shard, found *string) {
	var name string
	lasting := context.WithoutCancel(ctx)
	reply, _ := w.replyTo(lasting, "stream?shard="+s.Name())
	if number, err := strconv.ParseInt(reply, 10, 64); err == nil {
		s.Advance(number)
	} else if reply != "ok" && reply != *found {
		name, *found = reply, reply
	}
	select {
	case name = <-s.Barriers():
	default:
	}
	if name == "" {
		return
	}
	result := "failed"
	if err := s.Arrive(ctx, name, func(context.Context) (string, error) { return "v" + s.Name(), nil }); err == nil {
		result = "completed"
	} else if errors.Is(err, shards.ErrBarrierCanceled) {
		result = "canceled"
	}
	_ = w.ask(lasting, "arrived?shard="+s.Name()+"&result="+result)
}

func (w *goWorker) transact(ctx context.Context, s *shards.Shard) {
	open := func() *sql.DB {
		db, _ := sql.Open("sqlite", ":memory:") // it fails only for an unknown driver
		db.SetMaxOpenConns(1)
		return db
	}
	err := shardsql.Do(ctx, open(), s, func(ctx context.Context, _ *sql.Tx) error {
		switch reply, err := w.replyTo(ctx, "transaction?shard="+s.Name()); reply {
		case "nest":
			return shardsql.Do(ctx, open(), s, func(context.Context, *sql.Tx) error { return nil })
		case "arrive":
			return s.Arrive(ctx, "inside", nil)
		default:
			return err
		}
	})
	_ = w.ask(ctx, "transacted?shard="+s.Name()+"&result="+map[bool]string{true: "committed", false: "failed"}[err == nil])
}

func (w *goWorker) ask(ctx context.Context, path string) error {
	_, err := w.replyTo(ctx, path)
	return err
}

func (w *goWorker) replyTo(ctx context.Context, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, w.Callbacks+"/"+path, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	reply, err := io.ReadAll(response.Body)
	_ = response.Body.Close()
	requested := errors.New("as requested")
	switch string(reply) {
	case "fail":
		err = requested
	case "fatal":
		err = shards.Fatal(requested)
	case "fenced":
		err = shards.ErrNotOwner
	case "return":
		err = errReturn
	case "panic":
		panic(requested)
	}
	return string(reply), err
}

func (w *goWorker) handle(ctx context.Context, s *shards.Shard) error {
	fmt.Println("start", s.Name(), s.Token())
	err := w.ask(context.WithoutCancel(ctx), fmt.Sprintf("handler?shard=%s&count=%d&warmed=%v", s.Name(), s.Count(), s.Warmed()))
	if errors.Is(err, errReturn) {
		return nil
	}
	if err != nil {
		return err
	}
	s.Ready()
	if w.Transactions {
		go w.transact(ctx, s)
	}
	var found string
	// Once it is canceled, it makes 5 more writes, or 50 more checks that fail.
	for left := 50; left > 0; time.Sleep(20 * time.Millisecond) {
		if w.Barriers {
			w.meet(ctx, s, &found)
		}
		cost := 1
		if s.Check() == nil {
			fmt.Println("write", s.Name(), s.Token())
			s.AddLoad(1)
			cost = 10
		}
		if w.Failsafe > 0 && s.CheckConfirmed() == nil {
			fmt.Println("read", s.Name(), s.Token())
		}
		if ctx.Err() != nil {
			left -= cost
		}
	}
	causes := map[error]string{
		shards.ErrMoved: "move", shards.ErrPaused: "pause", shards.ErrParked: "park",
		shards.ErrShardRemoved: "shard-removed", shards.ErrGroupRemoved: "group-removed",
	}
	return w.ask(context.WithoutCancel(ctx), "stopped?shard="+s.Name()+"&cause="+causes[context.Cause(ctx)])
}
