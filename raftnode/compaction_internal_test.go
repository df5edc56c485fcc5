package raftnode

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fence/clock"
)

// deletions records how many entries each write has deleted.
type deletions struct {
	*raft.InmemStore

	sizes []uint64
}

func (d *deletions) DeleteRange(first, last uint64) error {
	head, _ := d.FirstIndex()
	d.sizes = append(d.sizes, last-max(first, head)+1)
	return d.InmemStore.DeleteRange(max(first, head), last)
}

func TestCompactionTakesSmallWritesAndTruncationOne(t *testing.T) {
	for name, c := range map[string]struct {
		covered, first, last uint64
		sizes                []uint64
	}{
		"a compaction":                  {covered: 1400, first: 1001, last: 1300, sizes: []uint64{128, 128, 44}},
		"a repair, which starts at 1":   {covered: 1400, first: 1, last: 1200, sizes: []uint64{128, 72}},
		"a conflicting tail":            {covered: 1100, first: 1101, last: 1500, sizes: []uint64{400}},
		"a conflict after the snapshot": {covered: 1000, first: 1001, last: 1500, sizes: []uint64{500}},
	} {
		disk := &deletions{InmemStore: raft.NewInmemStore()}
		for index := uint64(1001); index <= 1500; index++ {
			require.NoError(t, disk.StoreLog(&raft.Log{Index: index}))
		}
		guard := &diskGuard{log: hclog.NewNullLogger(), clock: clock.System(), timers: clock.SystemTimers{}, slow: time.Minute, deadline: time.Minute}
		logs := &logStore{LogStore: disk, guard: guard}
		logs.covered.Store(c.covered)
		require.NoError(t, logs.DeleteRange(c.first, c.last))
		require.Equal(t, c.sizes, disk.sizes, name)
	}
}
