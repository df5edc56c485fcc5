//go:build full && unix

package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/gomodule/redigo/redis"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/shards"
	"github.com/weir-project/weir/shards/shardstest"
)

// fence presents the lake's own functions to CheckFence. A value is stored as an offset.
func (l *lake) fence() shardstest.Fence {
	offsetOf := func(value int) string { return fmt.Sprintf("%d-0", value) }
	const table = totalBuckets // the commits use a bucket that no shard has
	return shardstest.Fence{
		Buckets: totalBuckets,
		Claim: func(ctx context.Context, keys shards.Keys, token uint64) error {
			buckets, err := keys.Buckets(totalBuckets)
			if err != nil {
				return err
			}
			return l.newWriter(shards.FormatToken(token)).claim(ctx, buckets)
		},
		Write: func(ctx context.Context, _ shards.Keys, token uint64, bucket, value int) error {
			return l.newWriter(shards.FormatToken(token)).stage(ctx, file{Bucket: bucket, Last: offsetOf(value)})
		},
		Read: func(ctx context.Context, bucket int) (int, error) {
			offset, err := valueOf(redis.String(l.do(ctx, "HGET", key("state", bucket), "offset")))
			if err != nil {
				return 0, err
			}
			// A write also stages a file, which a stale owner must not do either.
			const lastStaged = "return redis.call('XREVRANGE', KEYS[1], '+', '-', 'COUNT', 1)[1][1]"
			staged, err := valueOf(redis.String(l.do(ctx, "EVAL", lastStaged, 1, key("staged", bucket))))
			return max(offset, staged), err
		},
		Commit: func(ctx context.Context, b shards.Barrier, value int) error {
			w := l.newWriter(shards.FormatToken(1))
			if err := w.claim(ctx, []int{table}); err != nil {
				return err
			}
			if after := w.offsets[table]; after != offsetOf(value) {
				if err := w.stage(ctx, file{Bucket: table, After: after, Last: offsetOf(value)}); err != nil {
					return err
				}
			}
			position, err := w.position(ctx)
			if err != nil {
				return err
			}
			b.Arrivals = []shards.Arrival{{Value: position}}
			return l.checkpoint(ctx, nil, b)
		},
		Committed: func(ctx context.Context) (int, error) {
			head, _, err := l.head(ctx)
			return valueOf(head.Offsets[table], err)
		},
	}
}

func valueOf(offset string, err error) (int, error) {
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSuffix(offset, "-0"))
}

// One test does both, so that CI starts the servers once.
func TestTheLakeIsFencedAndHasEachEventOnce(t *testing.T) {
	r := newRig(t)
	shardstest.CheckFence(t, r.fence())

	r.reset("table")
	cluster := shardstest.New(t)
	cluster.Start(r.config(), r.work)
	r.produce(8)
	r.requireTable()
	r.produce(8)
	cluster.Resize("lake", 1)
	r.produce(totalBuckets)
	r.requireTable()
}

func TestAMissingSettingIsNamed(t *testing.T) {
	_, err := openLake(func(string) string { return "" })
	require.ErrorContains(t, err, "set VALKEY_URL")
}
