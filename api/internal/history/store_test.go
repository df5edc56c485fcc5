package history

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

const (
	epochMS = int64(1_800_000_000_000)
	dayMS   = int64(86_400_000)
)

func filler(unixMS int64, size int) *record {
	return &record{stream: concernStream, unixMS: unixMS, payload: bytes.Repeat([]byte("x"), size)}
}

func openFiles(dir string) *files {
	f := &files{dir: dir, store: newStore(func() int64 { return epochMS }), log: hclog.NewNullLogger()}
	f.update(false)
	return f
}

func fillerTimes(s *store) (times []int64) {
	c := s.snapshot()[concernStream]
	for _, r := range c.between(0, maxUnixMS) {
		times = append(times, r.unixMS)
	}
	return times
}

func TestDamageLosesOnlyItsRecord(t *testing.T) {
	data := filler(3, 5).appendTo(filler(2, 5).appendTo(filler(1, 5).appendTo(nil)))
	size := len(data) / 3
	for bit := range 8 * len(data) {
		damaged := bytes.Clone(data)
		damaged[bit/8] ^= 1 << (bit % 8)
		records, skipped := parseRecords(damaged)
		require.Len(t, records, 2)
		require.Equal(t, size, skipped)
		require.EqualValues(t, 5-bit/8/size, records[0].unixMS+records[1].unixMS)
	}
}

func TestFilesSurviveRestartsAndTornWrites(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "history")
	path := filepath.Join(dir, concernStream.file())
	run := func(times ...int64) {
		f := openFiles(dir)
		for _, unixMS := range times {
			f.store.add(filler(unixMS, 3))
			f.update(true)
		}
	}
	run(1, 2)
	run(2, 3)
	require.NoError(t, os.Truncate(path, 3*40-1))
	run(4)
	run(5)
	require.Equal(t, []int64{1, 2, 4, 5}, fillerTimes(openFiles(dir).store))
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Len(t, data, 4*40)
}

func TestRecordsAreSavedOnceTheDiskWorks(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "history")
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	f := openFiles(dir)
	for _, unixMS := range []int64{1, 2} { // first the directory is a file, and then it disappears
		f.store.add(filler(unixMS, 3))
		require.NoError(t, os.RemoveAll(dir))
		for range retryRounds + 2 {
			f.update(true)
		}
		require.Len(t, fillerTimes(openFiles(dir).store), int(unixMS))
	}
}

func TestEvictionBoundsTheFileAndKeepsThePresent(t *testing.T) {
	f := openFiles(t.TempDir())
	f.store.add(filler(epochMS+365*dayMS, 50_000)) // by a wrong clock
	for i := range int64(60) {
		f.store.add(filler(epochMS-59+i, 50_000))
		f.update(true)
		info, err := os.Stat(filepath.Join(f.dir, concernStream.file()))
		require.NoError(t, err)
		require.LessOrEqual(t, int(info.Size()), concernStream.limit())
	}
	f.store.add(filler(epochMS-59, 1)) // from a server that has not evicted it yet
	times := fillerTimes(f.store)
	require.GreaterOrEqual(t, len(times), 15)
	require.Equal(t, epochMS, times[len(times)-1])
	require.Equal(t, epochMS-int64(len(times)-1), times[0])
	require.Equal(t, times, fillerTimes(openFiles(f.dir).store))
}

func FuzzRecords(f *testing.F) {
	sample := sampleRecord(sampleStream, epochMS, periodMS, 0, []Sample{measured(1, 2)})
	f.Add(sample.payload, uint64(periodMS)<<32)
	f.Add(eventRecord(&event{Summary: "x"}, 1).appendTo(sample.appendTo(nil)), uint64(0))
	f.Fuzz(func(t *testing.T, data []byte, id uint64) {
		records, size := parseRecords(data)
		for _, r := range records {
			encoded := r.appendTo(nil)
			require.True(t, bytes.Contains(data, encoded))
			size += len(encoded)
		}
		require.Len(t, data, size)

		// The fuzzer cannot guess checksums, so the input also serves as a payload.
		r := &record{key: key{epochMS, id}, payload: data}
		c := newChart(epochMS, epochMS+60_000, 10)
		c.series["f"] = make([]aggregate, c.points)
		c.add(r)
		decodeConcerns(r)
	})
}
