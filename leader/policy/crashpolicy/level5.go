package crashpolicy

import "github.com/weir-project/weir/fsm"

// Until a cluster is upgraded from level 5, its state has conclusions instead of facts. This file only converts them.

func (a *Assessment) readLevel5(group *fsm.Changefeed) {
	c := &group.WorkerCrashes
	a.level5 = true
	a.Workers = Workers{Count: int(c.Count), LifeMS: c.LifeMS, FirstMS: c.FirstMS, LastMS: c.LastMS, Last: c.Last}
	for _, row := range a.view.IsolatedShards(group.ID) {
		a.isolated = append(a.isolated, row.ID)
	}
}

func (a *Assessment) ofLevel5(row fsm.Dispatcher, workerAlive bool) Shard {
	table, _ := a.view.Table(row.Table)
	c := a.view.CrashesInDoubt(&table, &row, workerAlive)
	s := Shard{Strikes: int(c.Count), Rivals: int(c.Suspects), Suspect: c.Count >= Repeated && c.Prompt(), ClearMS: c.ProofMS}
	if c.Isolated() {
		s.isolations, s.isolatedMS = int(c.SingledOut), uint64(c.SingledOut-1)*costlyMS
	}
	return s
}
