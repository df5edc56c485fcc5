package fsm_test

import "github.com/weir-project/weir/fsm"

// split generates a Split, usually with valid keys and sometimes with targets.
func (l *randomLog) split(row fsm.Dispatcher) fsm.Command {
	m := &fsm.AdmitOperator{Op: fsm.OpSplit, Dispatcher: row.ID}
	var keys []string
	for _, key := range []string{"b", "f", "k", "p", "w"} {
		if (row.Span.Contains(key) && key != row.Span.Start && l.pick(2) == 0) || l.pick(40) == 0 {
			keys = append(keys, key)
		}
	}
	m.Spans = row.Span.Cut(keys)
	if l.pick(2) == 0 {
		for range m.Spans {
			if l.pick(3) == 0 {
				m.Targets = append(m.Targets, "")
				continue
			}
			m.Targets = append(m.Targets, l.nodeName())
		}
	}
	return m
}

// merge generates a Merge of adjacent dispatchers, sometimes adding a random one.
func (l *randomLog) merge(row fsm.Dispatcher) fsm.Command {
	m := &fsm.AdmitOperator{Op: fsm.OpMerge, Sources: []fsm.DispatcherID{row.ID}}
	end := row.Span.End
	for other := range l.state.DispatchersOfTable(row.Table) {
		if end != "" && other.Span.Start == end && (len(m.Sources) == 1 || l.pick(2) == 0) {
			m.Sources, end = append(m.Sources, other.ID), other.Span.End
		}
	}
	if len(m.Sources) == 1 || l.pick(20) == 0 {
		m.Sources = append(m.Sources, l.someDispatcher().ID)
	}
	return m
}

func (l *randomLog) admitMany() fsm.Command {
	m := &fsm.AdmitMany{AllOrNothing: l.pick(2) == 0}
	for range l.pick(5) {
		if op, ok := l.admit().(*fsm.AdmitOperator); ok {
			m.Items = append(m.Items, *op)
		}
	}
	return m
}

func (l *randomLog) drain() fsm.Command {
	name := l.nodeName()
	n, _ := l.state.Node(name)
	switch {
	case !n.Draining:
		return &fsm.StartDrain{Node: name}
	case l.pick(2) == 0:
		return &fsm.ConfirmDrain{Node: name, Incarnation: l.incarnation(name)}
	default:
		return &fsm.ClearDrain{Node: name}
	}
}

func (l *randomLog) resume() fsm.Command { return l.resumeOf(l.feedName()) }

// resumeOf generates a resume, sometimes with a rewind.
func (l *randomLog) resumeOf(name string) fsm.Command {
	m := &fsm.ResumeChangefeed{Name: name}
	if feed, ok := l.state.Changefeed(name); ok && l.pick(3) == 0 {
		m.HasFrom, m.Force = true, l.pick(4) > 0
		m.From = fsm.At(feed.Watermark.TS + 3 - min(feed.Watermark.TS, uint64(l.pick(30))))
	}
	return m
}

func (l *randomLog) updateChangefeed() fsm.Command {
	m := &fsm.UpdateChangefeed{Name: l.feedName(), HasSyncPoints: l.pick(2) == 0, SyncPointEvery: uint64(l.pick(3)) * 20}
	if name, stopped := l.stoppedFeed(); stopped {
		m.Name = name
	}
	if l.pick(2) == 0 {
		m.Source = "wal2json:/other"
	}
	return m
}

// checkpoint generates an AdvanceCheckpoint that is usually within the state's bound.
func (l *randomLog) checkpoint() fsm.Command {
	feed, _ := l.state.Changefeed(l.feedName())
	bound, _ := l.state.CheckpointBound(feed)
	least := fsm.Position{TS: feed.Watermark.TS + uint64(l.pick(30)), Stage: fsm.StageSyncPoint}
	m := &fsm.AdvanceCheckpoint{Changefeed: feed.ID, Run: feed.Run, To: least}
	if bound.Less(m.To) && l.pick(4) > 0 {
		m.To = bound
	}
	for inc := range l.state.RunningIncarnations(feed.ID) {
		_, hash := l.state.RunningSet(feed.ID, inc)
		n := fsm.NodeMinimum{Incarnation: inc, SetHash: hash + uint64(l.pick(30)/29), Minimum: least}
		if l.pick(20) == 0 {
			n.Minimum.TS -= min(n.Minimum.TS, uint64(l.pick(30)))
		}
		if l.pick(30) > 0 {
			m.Nodes = append(m.Nodes, n)
		}
	}
	if l.pick(20) == 0 {
		m.Run--
	}
	return m
}
