package dev

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/show"
	"github.com/weir-project/weir/fence/clock"
)

// Refresh intervals with and without a terminal.
const (
	drawPeriod = 500 * time.Millisecond
	linePeriod = 2 * time.Second
)

// viewState is one frame of the live view.
type viewState struct {
	elapsed     time.Duration
	feed        float64
	leader      string
	term        uint64
	dispatchers []row
	operators   []show.Operator
	nodes       []show.Node
	barriers    []show.Barrier // open ones
	// fetchErr is set if the cluster was unavailable. The cluster's data is then that of the previous frame.
	fetchErr string
}

// row is a dispatcher as shown.
type row struct {
	show.Dispatcher

	known   bool    // progress has been reported
	reached float64 // fraction of the log
	lag     time.Duration
}

// refresh returns the next frame.
func (d *demo) refresh(ctx context.Context, before viewState) viewState {
	ctx, cancel := context.WithTimeout(ctx, drawPeriod)
	defer cancel()
	s, err := d.fetchStatus(ctx)
	if err != nil {
		s = before
		s.fetchErr = err.Error()
	}
	s.elapsed, s.feed = time.Since(d.began), d.feed.fraction()
	return s
}

func (d *demo) fetchStatus(ctx context.Context) (s viewState, err error) {
	status, err := d.api.Status(ctx, false, nil)
	if err != nil {
		return s, err
	}
	s.leader, s.term = status.GetLeader(), status.GetTerm()
	all, err := d.dispatchers(ctx)
	if err != nil {
		return s, err
	}
	s.dispatchers = show.Rows(all, d.row)
	for o, err := range d.api.Operators(ctx, &weirv1.ListOperatorsRequest{State: weirv1.OperatorState_OPERATOR_STATE_RUNNING}) {
		if err != nil {
			return s, err
		}
		s.operators = append(s.operators, show.OperatorRow(o))
	}
	for b, err := range d.api.Barriers(ctx, &weirv1.ListBarriersRequest{Changefeed: feedName}) {
		if err != nil {
			return s, err
		}
		s.barriers = append(s.barriers, show.BarrierRow(b))
	}
	nodes, err := d.api.Nodes(ctx, nil)
	s.nodes = show.Rows(nodes, show.NodeRow)
	return s, err
}

func (d *demo) row(one *weirv1.Dispatcher) row {
	r := row{Dispatcher: show.DispatcherRow(one)}
	if p := one.GetProgress(); p != nil {
		position := show.ToPosition(p.GetPosition())
		r.known = true
		r.reached = d.feed.reached(position)
		r.lag = d.feed.lag(position, time.Now())
	}
	return r
}

// show draws until the context ends.
func (d *demo) show(ctx context.Context) {
	period := linePeriod
	if d.out.terminal {
		period = drawPeriod
	}
	s := viewState{}
	for clock.Sleep(ctx, clock.SystemTimers{}, period) == nil {
		s = d.refresh(ctx, s)
		if ctx.Err() != nil {
			break
		}
		if d.out.terminal {
			_, rows := d.out.room()
			d.out.draw(s.lines(rows))
		} else {
			d.out.line("%s", s.line())
		}
	}
	d.out.settle()
}

// lines is the view on a terminal. The dispatcher table is shortened to fit the rows; its keys come last, so that a narrow
// terminal clips them and nothing else.
func (s *viewState) lines(rows int) []string {
	head := []string{"", fmt.Sprintf("%.1f s  feed %.0f%%  leader %s, term %d", s.elapsed.Seconds(), 100*s.feed, show.Dash(s.leader), s.term)}
	foot := []string{"leases:    " + s.leaseSummary(), "operators: " + s.operatorSummary(), "barriers:  " + s.barrierSummary()}
	if s.fetchErr != "" {
		foot = append(foot, "cluster unavailable: "+s.fetchErr)
	}
	g := show.NewGrid("ID", "TABLE", "PHASE", "NODE", "EPOCH", "DONE", "LAG", "KEYS")
	for i := range s.dispatchers {
		r := &s.dispatchers[i]
		done, lag := r.cells()
		g.Add(fmt.Sprint(r.ID), strings.TrimPrefix(show.TableLabel(r.Table), "public."), r.Phase, r.Node, sequence(r.Epoch), done, lag, r.Keys)
	}
	var b strings.Builder
	_ = g.Print(&b, "no dispatchers yet") // writing to a builder cannot fail
	table := strings.Split(strings.TrimSuffix(b.String(), "\n"), "\n")
	if room := max(rows-len(head)-len(foot), 2); len(table) > room {
		table = append(table[:room-1], fmt.Sprintf("... and %d more dispatchers", len(table)-room+1))
	}
	return slices.Concat(head, table, foot)
}

func (r *row) cells() (done, lag string) {
	if !r.known {
		return "", ""
	}
	return fmt.Sprintf("%.0f%%", 100*r.reached), show.Ago(r.lag.Milliseconds())
}

func (s *viewState) leaseSummary() string {
	leases := make([]string, 0, len(s.nodes))
	for i := range s.nodes {
		n := &s.nodes[i]
		word := n.LeaseSummary()
		if n.Status != "live" {
			word = n.Status
		}
		leases = append(leases, n.Name+" "+word)
	}
	return show.Dash(strings.Join(leases, ", "))
}

func (s *viewState) operatorSummary() string {
	words := make([]string, 0, len(s.operators))
	for i := range s.operators {
		o := &s.operators[i]
		words = append(words, fmt.Sprintf("%s %s of %d (%s -> %s)", o.Kind, o.ID, o.Dispatcher, show.Dash(o.From), show.Dash(o.To)))
	}
	return show.Dash(strings.Join(words, ", "))
}

func (s *viewState) barrierSummary() string {
	words := make([]string, 0, len(s.barriers))
	for i := range s.barriers {
		b := &s.barriers[i]
		text := cmp.Or(b.Statement, "sync point")
		switch b.Status {
		case "collecting":
			text += fmt.Sprintf(": %d of %d have reached it", b.Members-b.Behind, b.Members)
		case "writing":
			text += ": " + b.WriterNode + " writes it"
		case "passing":
			text += fmt.Sprintf(": written, %d of %d have passed", b.Members-b.Unpassed, b.Members)
		default:
			text += ": " + b.State()
		}
		words = append(words, b.At+" "+text)
	}
	return show.Dash(strings.Join(words, ", "))
}

// line is the view without a terminal.
func (s *viewState) line() string {
	parts := []string{fmt.Sprintf("%.0fs feed %.0f%% leader %s", s.elapsed.Seconds(), 100*s.feed, show.Dash(s.leader))}
	for i := range s.dispatchers {
		r := &s.dispatchers[i]
		done, lag := r.cells()
		parts = append(parts,
			fmt.Sprintf("d%d %s %s e%s %s lag %s", r.ID, r.Phase, show.Dash(r.Node), sequence(r.Epoch), show.Dash(done), show.Dash(lag)))
	}
	parts = append(parts, "operators "+s.operatorSummary(), "events "+s.barrierSummary(), "leases "+s.leaseSummary())
	if s.fetchErr != "" {
		parts = append(parts, "no response: "+s.fetchErr)
	}
	return strings.Join(parts, " | ")
}

// sequence is the short form of a token within one generation.
func sequence(token string) string {
	if _, s, ok := strings.Cut(token, "."); ok {
		return s
	}
	return show.Dash(token)
}
