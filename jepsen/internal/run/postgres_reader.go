package run

import (
	"context"
	"fmt"
)

// lastingRows select rows that the source never deletes, in tables that are copied again during the run.
var lastingRows = []string{
	"customers", "orders WHERE id % 3 > 0", "notes_0 WHERE id % 7 > 0", "pgbench_accounts WHERE aid < 2000", "pgbench_tellers",
}

// replicaReader is the state of an application that keeps reading the sink.
type replicaReader struct {
	counts map[string]int
	faults int64 // sinkFaultEdges when counts was last cleared
	reads  int
	losses []string
}

// readReplica checks that no count of lasting rows falls. A fault in which the sink itself loses commits starts the check over.
func (p *postgres) readReplica(ctx context.Context) {
	r := &p.reader
	for _, rows := range lastingRows {
		before := p.sinkFaultEdges.Load()
		if before%2 == 1 {
			break
		}
		if r.counts == nil || r.faults != before {
			r.counts, r.faults = map[string]int{}, before
		}
		var count int
		err := p.downstream.db.QueryRowContext(ctx, "SELECT count(*) FROM "+rows).Scan(&count)
		if err != nil || p.sinkFaultEdges.Load() != before { // the table may not exist yet
			continue
		}
		if count < r.counts[rows] {
			r.losses = append(r.losses, fmt.Sprintf("%s, from %d to %d", rows, r.counts[rows], count))
		}
		r.counts[rows] = count
		r.reads++
	}
}

// reportReads must be called after the load has ended.
func (p *postgres) reportReads() {
	p.summary.count("reads of the replica", float64(p.reader.reads), 50)
	for _, loss := range p.reader.losses {
		p.summary.violate("a reader saw the replica lose rows that the source has: %s", loss)
	}
}
