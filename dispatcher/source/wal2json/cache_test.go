package wal2json

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

// Readers start at different positions while the log grows in chunks of random size.
func TestManyReadersOfAGrowingLogEachReadAllOfIt(t *testing.T) {
	seed := uint64(1)
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 1))
	const transactions, readers = 4000, 12
	var log strings.Builder
	var want []string
	for n := 1; n <= transactions; n++ {
		long := strings.Repeat("x", r.IntN(80))
		if n%1000 == 0 {
			long = strings.Repeat("y", 2*pageSize+r.IntN(pageSize)) // a line over several pages
		}
		if r.IntN(3) == 0 {
			log.WriteString(tx(n, insert(n, n, long), other(n)))
			want = append(want, fmt.Sprintf("%d/rows; upsert(%d) id:number=%d v:text=%s", n, n, n, long))
		} else {
			log.WriteString(tx(n, other(n), other(n)))
		}
	}
	path := filepath.Join(t.TempDir(), "log")
	file, err := os.Create(path)
	require.NoError(t, err)
	defer func() { require.NoError(t, file.Close()) }()
	source, err := New(Config{Poll: func() (<-chan time.Time, func()) {
		ticker := time.NewTicker(100 * time.Microsecond)
		return ticker.C, ticker.Stop
	}})
	require.NoError(t, err)
	text := log.String()
	errs := make(chan error, readers)
	for i := range readers {
		s, left := spec(path), want[i*len(want)/readers:]
		s.URI += "?follow=true"
		if i > 0 {
			s.Start = positionOf(t, left[0])
			s.Start.TS-- // right before it
		}
		go func() { errs <- expect(t.Context(), source, s, left) }()
		// Append more of the log before the next reader starts.
		for begun, until := i*len(text)/readers, (i+1)*len(text)/readers; begun < until; {
			n := min(until-begun, 1+r.IntN(20_000))
			_, err := file.WriteString(text[begun : begun+n])
			require.NoError(t, err)
			begun += n
		}
	}
	for range readers {
		require.NoError(t, <-errs)
	}
	require.Empty(t, source.caches.byPath, "all readers have released the cache")
}

func positionOf(t *testing.T, printed string) fsm.Position {
	t.Helper()
	text, _, _ := strings.Cut(printed, "/")
	ts, err := strconv.ParseUint(text, 10, 64)
	require.NoError(t, err)
	return rows(ts)
}

// expect checks that a reader's non-empty transactions are want, in order.
func expect(ctx context.Context, source *Source, s dispatcher.SourceSpec, want []string) (err error) {
	reader, err := source.Open(ctx, s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, reader.Close()) }()
	for len(want) > 0 {
		got, err := reader.Next(ctx)
		if err != nil {
			return err
		}
		if len(got.Changes) == 0 {
			continue
		}
		if printTx(got) != want[0] {
			return fmt.Errorf("from %v: got %.80s, want %.80s", s.Start, printTx(got), want[0])
		}
		want = want[1:]
	}
	return nil
}

func TestRewrittenLogIsReread(t *testing.T) {
	path := logFile(t, tx(1, insert(1, 1, "a"))+tx(2, insert(2, 2, "b")))
	source, err := New(Config{})
	require.NoError(t, err)
	read := func() []string {
		r, err := source.Open(t.Context(), spec(path))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, r.Close()) }) // the first reader is still open when the file shrinks
		got, err := drain(t, r)
		require.NoError(t, err)
		return got
	}
	require.Len(t, read(), 2)
	require.NoError(t, os.WriteFile(path, []byte(tx(3, insert(3, 3, "c"))), 0o600))
	require.Equal(t, []string{"3/rows; upsert(3) id:number=3 v:text=c"}, read())
}

// BenchmarkManyReaders has a hundred dispatchers of other tables read one log.
func BenchmarkManyReaders(b *testing.B) {
	const transactions, readers = 5000, 100
	var log strings.Builder
	for n := 1; n <= transactions; n++ {
		log.WriteString(tx(n, other(n), other(n), other(n)))
	}
	path := filepath.Join(b.TempDir(), "log")
	if err := os.WriteFile(path, []byte(log.String()), 0o600); err != nil {
		b.Fatal(err)
	}
	source, err := New(Config{})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		var wait sync.WaitGroup
		for range readers {
			wait.Go(func() {
				r, err := source.Open(context.Background(), dispatcher.SourceSpec{URI: "wal2json:" + path, Table: dispatcher.TableName{Name: "t"}})
				for err == nil {
					_, err = r.Next(context.Background())
				}
				if !errors.Is(err, io.EOF) {
					b.Error(err)
				}
				if err := r.Close(); err != nil {
					b.Error(err)
				}
			})
		}
		wait.Wait()
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/readers/transactions/5, "ns/line")
}

func TestPageReturnsTheRequestedLines(t *testing.T) {
	p := &page{until: pageSize}
	texts := func(log string, at int64) (list []string) {
		lines, rest, err := p.from(strings.NewReader(log), at)
		require.NoError(t, err)
		for _, l := range lines {
			require.Equal(t, string(l.text), log[l.start:l.start+int64(len(l.text))])
			list = append(list, string(l.text))
		}
		return append(list, fmt.Sprint(rest))
	}
	require.Equal(t, []string{"b", "0"}, texts("a\nb\n", 2))
	require.Equal(t, []string{"d", "0"}, texts("a\nb\nc\nd\ne", 6), "beyond the cached lines")
	require.Equal(t, []string{"1"}, texts("a\nb\nc\nd\ne", 8))
	require.Equal(t, []string{"a", "b", "c", "d", "0"}, texts("a\nb\nc\nd\ne", 0), "before the cached lines")
}

// torn reads four bytes and fails, once.
type torn struct {
	io.ReaderAt
	failed bool
}

func (f *torn) ReadAt(p []byte, at int64) (int, error) {
	if f.failed || len(p) == 1 {
		return f.ReaderAt.ReadAt(p, at)
	}
	f.failed = true
	n, _ := f.ReaderAt.ReadAt(p[:4], at)
	return n, errors.New("input/output error")
}

func TestReaderResumesAfterAReadError(t *testing.T) {
	b := cacheRegistry{byPath: map[string]*fileCache{}}
	file, err := os.Open(logFile(t, "abcdef\n"))
	require.NoError(t, err)
	defer func() { require.NoError(t, file.Close()) }()
	k, err := b.acquire("log", file)
	require.NoError(t, err)
	m := &cachedLines{cache: k, file: &torn{ReaderAt: file}}
	_, err = m.next()
	require.ErrorContains(t, err, "input/output error")
	l, err := m.next()
	require.NoError(t, err)
	require.Equal(t, "abcdef", string(l.text))
}
