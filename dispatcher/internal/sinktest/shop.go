package sinktest

import (
	"archive/tar"
	"compress/gzip"
	"encoding/csv"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/source/wal2json"
	"github.com/weir-project/weir/fsm"
)

// The demo's change log and the source's final tables, relative to a sink's package directory.
const (
	shopLog   = "../../../cmd/weir/internal/demo/shop.wal2json.ndjson.gz"
	shopFinal = "../../../cmd/weir/internal/demo/shop.final.tar.gz"
)

// replay is one simulated dispatcher.
type replay struct {
	reader dispatcher.Reader
	writer dispatcher.SpanWriter
	done   bool
	from   dispatcher.SourceSpec
	to     Target
}

// step moves a batch of transactions from source to sink.
func (r *replay) step(t *testing.T) {
	t.Helper()
	const most = 16
	var batch dispatcher.Batch
	for range most {
		tx, err := r.reader.Next(t.Context())
		if errors.Is(err, io.EOF) {
			r.done = true
			break
		}
		require.NoError(t, err)
		batch.Changes = append(batch.Changes, tx.Changes...)
		batch.Resume = tx.Position
	}
	if batch.Resume != (fsm.Position{}) {
		require.NoError(t, r.writer.Write(t.Context(), batch, Always))
	}
}

// shop replays a log with its schema changes, modelling the barrier protocol in one goroutine. A table's dispatchers block
// at each barrier that affects them until the trigger has written it.
type shop struct {
	t       *testing.T
	fixture *Fixture
	source  *wal2json.Source
	sink    dispatcher.Sink
	uri     string
	trigger *replay
	tables  map[fsm.TableRef][]*replay
	epoch   uint64
	events  []string
	random  *rand.Rand // if set, owners change at random moments
}

func newShop(t *testing.T, p *Fixture, log string) *shop {
	t.Helper()
	source, err := wal2json.New(wal2json.Config{})
	require.NoError(t, err)
	s := &shop{t: t, fixture: p, source: source, sink: p.Sink(t, Hooks{}), uri: "wal2json:" + log, tables: make(map[fsm.TableRef][]*replay)}
	s.trigger = s.start(dispatcher.SourceSpec{Trigger: true}, Target{Trigger: true})
	return s
}

func (s *shop) start(from dispatcher.SourceSpec, to Target) *replay {
	s.t.Helper()
	s.epoch++
	from.URI = s.uri
	writer := s.fixture.Open(s.t, s.sink, to)
	from.Start = Claim(s.t, writer, s.epoch, 1, from.Start)
	reader, err := s.source.Open(s.t.Context(), from)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { require.NoError(s.t, reader.Close()) })
	return &replay{reader: reader, writer: writer, from: from, to: to}
}

func (s *shop) chance(of int) bool { return s.random != nil && s.random.IntN(of) == 0 }

// restart replaces a dispatcher with one that starts at r.from, and checks that the old one is fenced.
func (s *shop) restart(r *replay) *replay {
	s.t.Helper()
	next := s.start(r.from, r.to)
	var fenced *dispatcher.FencedError
	require.ErrorAs(s.t, r.writer.Write(s.t.Context(), dispatcher.Batch{Resume: fsm.At(1 << 62)}, Always), &fenced)
	require.NoError(s.t, r.writer.Close())
	return next
}

// add starts the dispatchers of a table.
func (s *shop) add(ref fsm.TableRef, start fsm.Position, spans ...fsm.Span) {
	s.t.Helper()
	require.Empty(s.t, s.tables[ref], "%s already exists", ref)
	for _, span := range spans {
		s.tables[ref] = append(s.tables[ref], s.start(
			dispatcher.SourceSpec{Table: dispatcher.TableName(ref), Span: span, Start: start},
			Target{Schema: ref.Schema, Table: ref.Name, Span: span}))
	}
}

// replay runs to the end of the log.
func (s *shop) replay() {
	s.t.Helper()
	for !s.trigger.done {
		event := s.trigger.toEvent(s.t)
		if event == nil {
			break
		}
		for _, ref := range event.Event.Spec.Tables {
			for i, r := range s.tables[ref] {
				own := r.toEvent(s.t)
				require.Equal(s.t, event, own, "%s stops at the same event", ref)
				if s.chance(4) { // restart from the reported position, just before the barrier
					r.from.Start = fsm.Position{TS: event.Position.TS, Stage: fsm.StageRows}
					r = s.restart(r)
					s.tables[ref][i] = r
					require.Equal(s.t, event, r.toEvent(s.t), "%s stops there again", ref)
				}
			}
		}
		s.write(event)
	}
	for _, list := range s.tables {
		for _, r := range list {
			require.Nil(s.t, r.toEvent(s.t), "no event that the trigger has not seen")
		}
	}
}

// write applies a schema change, and adds or removes the dispatchers of the affected tables.
func (s *shop) write(tx *dispatcher.Transaction) {
	s.t.Helper()
	s.events = append(s.events, tx.Event.Change.Kind.String())
	event := dispatcher.DDL{
		Key:    dispatcher.DDLKey{Changefeed: "shop", Run: 1, Position: tx.Position},
		Change: tx.Event.Change, Statement: tx.Event.Statement,
	}
	done, err := s.trigger.writer.WriteDDL(s.t.Context(), event, Always)
	require.NoError(s.t, err)
	require.False(s.t, done)
	if s.chance(3) {
		s.trigger.from.Start = fsm.Position{TS: tx.Position.TS, Stage: fsm.StageRows}
		s.trigger = s.restart(s.trigger)
		require.Equal(s.t, tx, s.trigger.toEvent(s.t), "a new trigger reaches the unacknowledged barrier")
		done, err := s.trigger.writer.WriteDDL(s.t.Context(), event, Always)
		require.NoError(s.t, err)
		require.True(s.t, done)
	}
	spec := &tx.Event.Spec
	for _, ref := range spec.Drop {
		delete(s.tables, ref)
	}
	for _, r := range spec.Rename {
		if n := len(s.tables[r.From]); n > 0 {
			delete(s.tables, r.From)
			s.add(r.To, tx.Position, fsm.WholeTable())
		}
	}
	for _, table := range spec.Add {
		s.add(fsm.TableRef{Schema: table.Schema, Name: table.Name}, tx.Position, fsm.WholeTable())
	}
}

// toEvent writes rows up to the next DDL event and returns it. It returns nil at the end of the log.
func (r *replay) toEvent(t *testing.T) *dispatcher.Transaction {
	t.Helper()
	const most = 64
	var batch dispatcher.Batch
	flush := func() {
		if batch.Resume != (fsm.Position{}) {
			require.NoError(t, r.writer.Write(t.Context(), batch, Always))
		}
		batch = dispatcher.Batch{}
	}
	for n := 1; ; n++ {
		tx, err := r.reader.Next(t.Context())
		if errors.Is(err, io.EOF) {
			flush()
			r.done = true
			return nil
		}
		require.NoError(t, err)
		if tx.Event != nil {
			flush()
			return &tx
		}
		batch.Changes = append(batch.Changes, tx.Changes...)
		batch.Resume = tx.Position
		if n%most == 0 {
			flush()
		}
	}
}

// finals returns the columns and logged types of the source's final tables.
func finals() map[string][]string {
	return map[string][]string{
		"pgbench_accounts": {"aid integer", "bid integer", "abalance integer"},
		"pgbench_tellers":  {"tid integer", "bid integer", "tbalance integer"},
		"pgbench_branches": {"bid integer", "bbalance integer"},
		"pgbench_history":  {"hid bigint", "tid integer", "bid integer", "aid integer", "delta integer", "mtime timestamp without time zone"},
		"orders":           {"id bigint", "customer text", "amount numeric(12,2)", "state text", "updated timestamp with time zone", "note text"},
	}
}

// equalsFinal compares a replica with the upstream's final table, row by row.
func (p *Fixture) equalsFinal(t *testing.T, table string) {
	t.Helper()
	var names, types []string
	for _, c := range finals()[table] {
		name, declared, _ := strings.Cut(c, " ")
		names = append(names, name)
		types = append(types, declared)
	}
	var want []string
	for _, record := range finalTable(t, table) {
		for i := range record {
			if record[i] == "" {
				record[i] = "<nil>" // the data has no empty strings
			} else {
				record[i] = p.Print(types[i], record[i])
			}
		}
		want = append(want, strings.Join(record, "|"))
	}
	require.NotEmpty(t, want, table)
	require.Equal(t, want, p.Query(t, "SELECT "+strings.Join(names, ", ")+" FROM "+table+" ORDER BY 1"), table)
}

// wholeShop replays the whole change log with its six schema changes: all five tables equal the upstream's, and lines,
// which was order_items, is gone.
func wholeShop(t *testing.T, p *Fixture) {
	s := newShop(t, p, shopLog)
	survey, err := wal2json.SurveyLog(t.Context(), s.uri)
	require.NoError(t, err)
	cuts, err := wal2json.SplitKeys(t.Context(), s.uri, dispatcher.TableName{Name: "pgbench_accounts"}, 2)
	require.NoError(t, err)
	for _, table := range survey.Tables {
		switch {
		case table.Created != (fsm.Position{}): // added by its DDL event
		case table.Table.Name == "pgbench_accounts":
			s.add(table.Table.Ref(), fsm.Position{}, wal2json.Spans(cuts)...)
		default:
			s.add(table.Table.Ref(), fsm.Position{}, fsm.WholeTable())
		}
	}
	s.replay()
	require.Equal(t, []string{"create table", "create table", "alter table", "truncate", "rename table", "drop table"}, s.events)
	for table := range finals() {
		p.equalsFinal(t, table)
	}
	require.Empty(t, p.columns(t, "lines"))
	require.Empty(t, p.columns(t, "order_items"))
	require.Equal(t, []string{"6"}, p.Query(t, "SELECT count(*) FROM weir_ddl"))
	require.Len(t, p.Query(t, "SELECT DISTINCT resume_ts FROM weir_fence WHERE table_name NOT LIKE '%order_items' AND "+
		"table_name NOT LIKE '%lines'"), 1, "every span has seen the end of the log")
}

// handover repeatedly reassigns a span. Each new owner starts from position zero and relies on the resume position that its
// claim returns.
type handover struct {
	t       *testing.T
	fixture *Fixture
	source  *wal2json.Source
	sink    dispatcher.Sink
	x       Target
	uri     string
	epoch   uint64
}

// take claims the span and opens the source at the resume position.
func (h *handover) take() *replay {
	h.t.Helper()
	h.epoch++
	writer := h.fixture.Open(h.t, h.sink, h.x)
	from := Claim(h.t, writer, h.epoch, 1, fsm.Position{})
	reader, err := h.source.Open(h.t.Context(), dispatcher.SourceSpec{
		URI: h.uri, Table: dispatcher.TableName{Name: h.x.Table}, Span: h.x.Span, Start: from,
	})
	require.NoError(h.t, err)
	h.t.Cleanup(func() { require.NoError(h.t, reader.Close()) })
	return &replay{reader: reader, writer: writer}
}

// shopHandovers moves, splits and merges spans at random moments while the old owners keep trying to write. No update may be
// lost or overwrite a newer one.
func shopHandovers(t *testing.T, p *Fixture) {
	random := rand.New(rand.NewPCG(Seed(t), 0))
	source, err := wal2json.New(wal2json.Config{})
	require.NoError(t, err)
	h := &handover{
		t: t, fixture: p, source: source, sink: p.Sink(t, Hooks{}), uri: "wal2json:" + unzip(t, shopLog), x: Target{Table: "pgbench_tellers"},
	}
	cuts, err := wal2json.SplitKeys(t.Context(), h.uri, dispatcher.TableName{Name: h.x.Table}, 4)
	require.NoError(t, err)
	tilings := [][]fsm.Span{{fsm.WholeTable()}, wal2json.Spans(cuts[1:2]), wal2json.Spans(cuts), wal2json.Spans(cuts[:1])}

	var owners []*replay
	fenced, done := 0, false
	for tiling := 0; !done; tiling++ {
		old := owners
		owners = nil
		for _, span := range tilings[tiling%len(tilings)] {
			h.x.Span = span
			owners = append(owners, h.take())
		}
		for _, zombie := range old {
			fenced += zombie.mustBeFenced(t)
		}
		done = true
		for _, r := range owners {
			for n := random.IntN(40); n > 0 && !r.done; n-- {
				r.step(t)
			}
			done = done && r.done
		}
	}
	require.Greater(t, fenced, 5, "stale owners were fenced")
	p.equalsFinal(t, "pgbench_tellers")
}

// mustBeFenced checks that a stale owner's next write is rejected. It returns the number of writes tried, 0 or 1.
func (r *replay) mustBeFenced(t *testing.T) int {
	t.Helper()
	if r.done {
		return 0
	}
	tx, err := r.reader.Next(t.Context())
	if errors.Is(err, io.EOF) {
		return 0
	}
	require.NoError(t, err)
	var fenced *dispatcher.FencedError
	require.ErrorAs(t, r.writer.Write(t.Context(), dispatcher.Batch{Changes: tx.Changes, Resume: tx.Position}, Always), &fenced)
	require.NoError(t, r.writer.Close())
	return 1
}

// unzip decompresses a log so that readers can seek in it.
func unzip(t *testing.T, path string) string {
	t.Helper()
	f, err := os.Open(path)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	unzipped, err := gzip.NewReader(f)
	require.NoError(t, err)
	content, err := io.ReadAll(unzipped)
	require.NoError(t, err)
	out := filepath.Join(t.TempDir(), "log.ndjson")
	require.NoError(t, os.WriteFile(out, content, 0o600))
	return out
}

// finalTable reads a table of the upstream's final state, in key order as the file has it.
func finalTable(t *testing.T, table string) [][]string {
	t.Helper()
	f, err := os.Open(shopFinal)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	unzip, err := gzip.NewReader(f)
	require.NoError(t, err)
	for files := tar.NewReader(unzip); ; {
		header, err := files.Next()
		require.NoError(t, err, "%s is not in the archive", table)
		if filepath.Base(header.Name) != table+".csv" {
			continue
		}
		records, err := csv.NewReader(files).ReadAll()
		require.NoError(t, err)
		return records[1:]
	}
}
