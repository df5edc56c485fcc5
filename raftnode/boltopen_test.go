package raftnode

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	bolterrors "go.etcd.io/bbolt/errors"
)

func TestAnIOErrorAtStartupIsNotCalledCorruption(t *testing.T) {
	require.NotContains(t, boltError("raft.db", "", syscall.EIO).Error(), repairRejoin)
	require.ErrorContains(t, boltError("raft.db", "", bolterrors.ErrChecksum), repairRejoin)
}
