package dev

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAuditFindsRepeatedSkippedAndStaleJobs(t *testing.T) {
	require.Equal(t, map[string]queueAudit{
		"clean":   {jobs: 2, token: 6, owners: []string{"w1", "w2"}},
		"doubled": {jobs: 1, repeated: 1, stale: 1, token: 8, owners: []string{"w2"}},
		"gap":     {jobs: 3, skipped: 2, token: 9, owners: []string{"w1"}},
	}, auditJobs([]job{{"clean", 1, 5, "w1"}, {"doubled", 1, 8, "w2"}, {"clean", 2, 6, "w2"}, {"doubled", 1, 7, "w1"}, {"gap", 3, 9, "w1"}}))
}
