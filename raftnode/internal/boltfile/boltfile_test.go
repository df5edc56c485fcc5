package boltfile_test

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/weir-project/weir/raftnode/internal/boltfile"
)

func records(data []byte, bucket string) (map[string]string, error) {
	f, err := boltfile.Open(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	found := map[string]string{}
	return found, f.Walk(bucket, func(key, value []byte) error {
		found[string(key)] = string(value)
		return nil
	})
}

// churn appends to a log, compacts it and truncates it as Raft does, and calls check with the file after each transaction.
func churn(t testing.TB, steps int, check func(data []byte, want map[string]string)) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true, PageSize: 512})
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close()) }()
	random := rand.New(rand.NewPCG(1, 1))
	want, first, next := map[string]string{}, 0, 0
	key := func(i int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(i)) }
	for range steps {
		require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte("logs"))
			require.NoError(t, err)
			remove := func(i int) {
				require.NoError(t, b.Delete(key(i)))
				delete(want, string(key(i)))
			}
			switch action, count := random.IntN(12), random.IntN(next-first+1); action {
			case 0:
				for ; count > 0; count-- {
					remove(first)
					first++
				}
			case 1:
				for ; count > 0; count-- {
					next--
					remove(next)
				}
			default:
				for range 1 + random.IntN(40) {
					value := bytes.Repeat([]byte{byte(next)}, random.IntN(1<<random.IntN(12)))
					require.NoError(t, b.Put(key(next), value))
					want[string(key(next))] = string(value)
					next++
				}
			}
			return nil
		}))
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		check(data, want)
	}
}

// The checks rest on how bbolt lays out its pages. If an upgrade changed that, healthy servers would call themselves damaged.
func TestEveryFileThatBboltWritesIsAccepted(t *testing.T) {
	churn(t, 600, func(data []byte, want map[string]string) {
		got, err := records(data, "logs")
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
}

func TestEitherInvalidMetaPageIsRejected(t *testing.T) {
	churn(t, 2, func(data []byte, _ map[string]string) {
		for _, page := range []int{0, 512} {
			for bit := 16 * 8; bit < 80*8; bit++ {
				data[page+bit/8] ^= 1 << (bit % 8)
				_, err := records(data, "logs")
				require.ErrorContains(t, err, "meta page")
				data[page+bit/8] ^= 1 << (bit % 8)
			}
		}
	})
}

func FuzzWalk(f *testing.F) {
	churn(f, 3, func(data []byte, _ map[string]string) { f.Add(data) })
	f.Fuzz(func(t *testing.T, data []byte) {
		found, _ := records(data, "logs")
		size := 0
		for key, value := range found {
			size += len(key) + len(value)
		}
		require.LessOrEqual(t, size, len(data), "records overlap")
	})
}
