package sinktest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/fence/sqltoken"
	"github.com/weir-project/weir/fsm"
)

func rowsAndPosition(t *testing.T, p *Fixture) {
	var events []replica.WriteEvent
	s := p.Sink(t, Hooks{OnWrite: func(e replica.WriteEvent) { events = append(events, e) }})
	w := p.Open(t, s, Target{})
	require.Equal(t, fsm.At(5), Claim(t, w, 1, 1, fsm.At(5)))
	Write(t, w, 10, Put(1, "a"), Put(2, "b"), Put(1, "c"), Delete(2))
	require.Equal(t, []string{"1|c"}, p.Query(t, "SELECT id, v FROM t"))
	Write(t, w, 11)
	require.Equal(t, At(11), Claim(t, w, 1, 2, fsm.At(5)))
	require.Len(t, events, 2)
	require.Equal(t, 4, events[0].Rows)
	require.Equal(t, dispatcher.Token{Epoch: 1, Claim: 1}, events[0].Token)
	require.NoError(t, events[0].Err)
	require.True(t, s.Properties().Fenced)
}

func otherColumns(t *testing.T, p *Fixture) {
	w := p.Open(t, p.Sink(t, Hooks{}), Target{})
	Claim(t, w, 1, 1, fsm.Position{})
	Write(t, w, 1, Row(ID(1), Text("v", "a"), Text("big", "toast")))
	Write(t, w, 2, Put(1, "b"))
	Write(t, w, 3, Row(ID(1)))
	require.Equal(t, []string{"1|b|toast"}, p.Query(t, "SELECT id, v, big FROM t"))
}

// manyChangesOfARow tests the net effect of several changes to one row in one batch.
func manyChangesOfARow(t *testing.T, p *Fixture) {
	w := p.Open(t, p.Sink(t, Hooks{}), Target{})
	Claim(t, w, 1, 1, fsm.Position{})
	full := func(id int, v, big string) dispatcher.Change { return Row(ID(id), Text("v", v), Text("big", big)) }
	Write(t, w, 1, full(1, "a", "one"), full(2, "a", "two"), full(3, "a", "three"), full(4, "a", "four"), full(5, "a", "five"))
	Write(t, w, 2,
		Put(1, "b"), Row(ID(1), Text("big", "ONE")), // merged
		Delete(2), Put(2, "b"), // discards the old values
		Put(3, "b"), Delete(3),
		Delete(4), Put(4, "b"), Delete(4), full(4, "c", "FOUR"), Put(4, "d"),
		Put(6, "a"), Delete(6), Put(6, "b"), Delete(7))
	require.Equal(t, []string{"1|b|ONE", "2|b|<nil>", "4|d|FOUR", "5|a|five", "6|b|<nil>"}, p.Query(t, "SELECT id, v, big FROM t ORDER BY id"))
}

func staleOwner(t *testing.T, p *Fixture) {
	var rejected []sqltoken.Refusal
	var events []replica.WriteEvent
	s := p.Sink(t, Hooks{
		OnRefused: func(r sqltoken.Refusal) { rejected = append(rejected, r) },
		OnWrite:   func(e replica.WriteEvent) { events = append(events, e) },
	})
	old, now := p.Open(t, s, Target{Session: "n1/1"}), p.Open(t, s, Target{Session: "n2/4"})
	Claim(t, old, 1, 1, fsm.Position{})
	Write(t, old, 10, Put(1, "a"))
	require.Equal(t, At(10), Claim(t, now, 2, 1, fsm.Position{}))
	err := old.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{Put(1, "zombie")}, Resume: At(11)}, Always)
	var fenced *dispatcher.FencedError
	require.ErrorAs(t, err, &fenced)
	require.Equal(t, dispatcher.Token{Epoch: 2, Claim: 1}, fenced.Found)
	require.Equal(t, "n2/4", fenced.Holder)
	require.ErrorAs(t, old.Delete(t.Context(), Always), &fenced)
	_, err = old.WriteDDL(t.Context(), DDL(20, "DROP TABLE t"), Always)
	require.ErrorAs(t, err, &fenced)
	_, err = old.Claim(t.Context(), dispatcher.Token{Epoch: 1, Claim: 2}, fsm.Position{}, Always)
	require.ErrorAs(t, err, &fenced)
	require.Len(t, rejected, 4)
	require.Len(t, events, 4)
	require.Error(t, events[3].Err)
	require.Equal(t, []string{"1|a"}, p.Query(t, "SELECT id, v FROM t"))
}

func otherChangefeed(t *testing.T, p *Fixture) {
	s := p.Sink(t, Hooks{})
	Claim(t, p.Open(t, s, Target{}), 1, 1, fsm.Position{})
	_, err := p.Open(t, s, Target{Changefeed: "other"}).Claim(t.Context(), dispatcher.Token{Epoch: 9, Claim: 1}, fsm.Position{}, Always)
	var other *dispatcher.ClaimedByOtherError
	require.ErrorAs(t, err, &other)
	require.Equal(t, "shop", other.Changefeed)
	require.Contains(t, err.Error(), "SINK_CLAIMED_BY_OTHER")
}

// olderRun tests that a rewound changefeed writes its rows again.
func olderRun(t *testing.T, p *Fixture) {
	s := p.Sink(t, Hooks{})
	w := p.Open(t, s, Target{})
	Claim(t, w, 1, 1, fsm.Position{})
	Write(t, w, 50, Put(1, "a"))
	again := p.Open(t, s, Target{Run: 2})
	require.Equal(t, At(20), Claim(t, again, 2, 1, At(20)))
	Write(t, again, 30, Put(1, "b"))
	require.Equal(t, At(30), Claim(t, again, 3, 1, At(20)))
}

func leaseIsChecked(t *testing.T, p *Fixture) {
	w := p.Open(t, p.Sink(t, Hooks{}), Target{})
	Claim(t, w, 1, 1, fsm.Position{})
	Write(t, w, 1, Put(1, "a"))
	closed := errors.New("the lease is closed")
	for denyAt := 1; denyAt <= 2; denyAt++ {
		for name, call := range map[string]func(func() error) error{
			"write": func(allow func() error) error {
				return w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{Put(1, "b")}, Resume: At(2)}, allow)
			},
			"delete": func(allow func() error) error { return w.Delete(t.Context(), allow) },
			"ddl": func(allow func() error) error {
				_, err := w.WriteDDL(t.Context(), DDL(20, "DROP TABLE t"), allow)
				return err
			},
			"claim": func(allow func() error) error {
				_, err := w.Claim(t.Context(), dispatcher.Token{Epoch: 2, Claim: 1}, fsm.Position{}, allow)
				return err
			},
		} {
			checks := 0
			require.ErrorIs(t, call(func() error {
				checks++
				if checks == denyAt {
					return closed
				}
				return nil
			}), closed, name)
			require.Equal(t, denyAt, checks, name)
		}
	}
	require.Equal(t, []string{"1|a"}, p.Query(t, "SELECT id, v FROM t"))
	Write(t, w, 2, Put(1, "still the owner"))
}

// closeWaits tests that Close waits for a write that is about to commit, because nothing may reach the sink after it
// returns.
func closeWaits(t *testing.T, p *Fixture) {
	w := p.Open(t, p.Sink(t, Hooks{}), Target{})
	Claim(t, w, 1, 1, fsm.Position{})
	Write(t, w, 1, Put(1, "a"))
	closed := make(chan error, 1)
	checks := 0
	err := w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{Put(1, "b")}, Resume: At(2)}, func() error {
		checks++
		if checks < 2 {
			return nil
		}
		go func() { closed <- w.Close() }()
		select {
		case early := <-closed:
			return errors.Join(errors.New("the writer was closed before the write was over"), early)
		case <-time.After(100 * time.Millisecond):
			return nil
		}
	})
	require.NoError(t, err)
	require.NoError(t, <-closed)
	require.Equal(t, []string{"1|b"}, p.Query(t, "SELECT id, v FROM t"))
	require.ErrorIs(t, w.Write(t.Context(), dispatcher.Batch{}, Always), replica.ErrClosed)
	require.ErrorIs(t, w.Close(), replica.ErrClosed)
}

func deletion(t *testing.T, p *Fixture) {
	s := p.Sink(t, Hooks{})
	left, right := p.Open(t, s, Target{Span: Between(0, 2000)}), p.Open(t, s, Target{Span: Between(2000, 0)})
	Claim(t, left, 1, 1, fsm.Position{})
	Claim(t, right, 2, 1, fsm.Position{})
	var rows []dispatcher.Change
	for id := 1; id < 2000; id++ {
		rows = append(rows, Put(id, "left"))
	}
	Write(t, left, 10, rows...)
	Write(t, right, 10, Put(2000, "right"), Put(2001, "right"))
	require.NoError(t, left.Delete(t.Context(), Always))
	require.Equal(t, []string{"2000", "2001"}, p.Query(t, "SELECT id FROM t ORDER BY id"))
	Write(t, right, 11, Put(2002, "right"))
	require.Error(t, left.Write(t.Context(), dispatcher.Batch{Resume: At(11)}, Always), "a released span cannot be written")
	require.Equal(t, fsm.Position{}, Claim(t, p.Open(t, s, Target{Span: Between(0, 2000), Changefeed: "next"}), 3, 1, fsm.Position{}),
		"another changefeed may take it, from its own start")
	whole := p.Open(t, s, Target{Table: "gone"})
	Claim(t, whole, 1, 1, fsm.Position{})
	require.NoError(t, whole.Delete(t.Context(), Always), "deleting from a missing table succeeds")
}

func deletionByKey(t *testing.T, p *Fixture) {
	p.keep(t)
	epoch := uint64(0)
	for declared, values := range map[string][]string{
		"bigint": {"-9223372036854775808", "-1", "0", "9007199254740993"}, "numeric(20,4)": {"-10.5000", "-9", "2.50", "10.00"},
		"double precision": {"-1e300", "-0.1", "0", "1.5"}, "real": {"-2.5", "0.1", "16777216"}, "text": {"", "A", "a", "a ", "a b", "é", "😀"},
		"boolean": {"false", "true"}, "bytea": {"", "\x00", "\x00\x01", "\xff"}, "date": {"2026-12-01", "2026-12-02"},
		"timestamp without time zone": {"2026-12-01 13:10:18", "2026-12-01 13:10:18.5", "2026-12-02 00:00:00"},
	} {
		t.Run(declared, func(t *testing.T) {
			for cut := 1; cut < len(values); cut++ {
				s := p.Sink(t, Hooks{})
				var changes []dispatcher.Change
				for _, v := range values {
					changes = append(changes, Row(Typed("k", declared, v)))
				}
				name := fmt.Sprintf("t%d", epoch)
				count := func() []string { return p.Query(t, "SELECT count(*) FROM "+name) }
				whole := p.Open(t, s, Target{Table: name})
				Claim(t, whole, epoch+1, 1, fsm.Position{})
				Write(t, whole, 1, changes...)
				require.Equal(t, []string{fmt.Sprint(len(values))}, count(), "all keys are different")
				low := p.Open(t, s, Target{Table: name, Span: fsm.Span{End: changes[cut].Key}})
				Claim(t, low, epoch+2, 1, fsm.Position{})
				require.NoError(t, low.Delete(t.Context(), Always))
				require.Equal(t, []string{fmt.Sprint(len(values) - cut)}, count())
				high := p.Open(t, s, Target{Table: name, Span: fsm.Span{Start: changes[cut].Key}})
				Claim(t, high, epoch+3, 1, fsm.Position{})
				require.NoError(t, high.Delete(t.Context(), Always))
				require.Equal(t, []string{"0"}, count())
				epoch += 3
			}
		})
	}
}

func ledgerRecords(t *testing.T, p *Fixture) {
	now := int64(100)
	w := p.Open(t, p.Sink(t, Hooks{Clock: func() int64 {
		now++
		return now
	}}), Target{Ledger: true, Span: Between(5, 9), Session: "n3/7"})
	Claim(t, w, 4, 2, fsm.Position{})
	Write(t, w, 10, Put(5, "a"), Put(6, "b"))
	require.Error(t, w.Write(t.Context(), dispatcher.Batch{Changes: []dispatcher.Change{{}}, Resume: At(11)}, Always))
	for range 2 {
		_, err := w.WriteDDL(t.Context(), DDL(20, "ALTER TABLE t ADD COLUMN note TEXT"), Always)
		require.NoError(t, err)
	}
	require.NoError(t, w.Delete(t.Context(), Always))
	lines := p.Query(t, "SELECT op, epoch, claim, resume_ts, row_count, session, boot_ns FROM weir_ledger ORDER BY id")
	require.Equal(t, []string{
		"write|4|2|10|2|n3/7|101", "ddl|4|2|20|0|n3/7|102", "ddl-known|4|2|20|0|n3/7|103", "delete|4|2|0|2|n3/7|104",
	}, lines)
	_, err := p.Sink(t, Hooks{}).Open(t.Context(), p.Spec(Target{Ledger: true}))
	require.ErrorContains(t, err, "Config.Clock")
}
