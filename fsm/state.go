package fsm

import (
	"cmp"
	"strings"

	"github.com/weir-project/weir/fsm/internal/tree"
	"github.com/weir-project/weir/fsm/internal/wire"
)

// State is the state machine. It is not safe for concurrent use: one goroutine applies, and others read views.
type State struct {
	data
	metaDigest Digest // the meta row's share of the hash
	trace      func(Cell)
	// dirty lists the open barriers that the current command may have unblocked.
	dirty   []BarrierKey
	isDirty map[BarrierKey]bool
	// neededBelow is where oldestEvictable starts its search: all barrier records with a lower Seq must be kept. It is only a
	// cache, and resetting it to zero is always correct.
	neededBelow uint64
	// requestBlock is not shared with forks; see encodeRequest.
	requestBlock *strings.Builder
}

// View is an immutable snapshot of the state. It is safe for concurrent readers.
type View struct{ data }

// data holds the rows, indexes and read methods shared by State and View.
type data struct {
	meta Meta
	hash hasher
	// simulatedLevel is zero in replicas; see SimulateLevel.
	simulatedLevel uint32

	// Rows are stored in snapshots and covered by the state hash.
	servers       rowset[ServerID, Server]
	nodes         rowset[NodeName, Node]
	changefeeds   rowset[ChangefeedID, Changefeed]
	tables        rowset[TableID, Table]
	dispatchers   dispatcherSet
	operators     rowset[OpID, Operator] // running: exactly those in slots
	finishedOps   rowset[OpID, Operator]
	requests      rowset[RequestID, requestRow]
	history       rowset[recordKey, PlacementRecord]
	barriers      rowset[BarrierKey, Barrier] // open
	endedBarriers rowset[BarrierKey, Barrier]
	revocations   rowset[string, Revocation]
	pins          rowset[DispatcherID, pin]
	stragglers    rowset[Incarnation, Straggler]

	warmUpFailures rowset[WarmUpSubject, WarmUpFailure]
	workerLosses   rowset[pair, WorkerLoss]
	shardLosses    rowset[DispatcherID, ShardLoss]
	arrivals       rowset[arrivalKey, Arrival]
	markers        rowset[Marker, Marker]
	countedReports rowset[reportKey, CountedReport]
	clockReadings  rowset[uint64, clockReading]

	derived
}

// derived holds the secondary indexes. They are rebuilt from the rows on restore and are not hashed. CheckInvariants
// verifies them.
type derived struct {
	nodeOf              tree.Map[Incarnation, NodeName]
	endedNodes          tree.Map[Incarnation, NodeName] // candidates for eviction
	feedByName          tree.Map[string, ChangefeedID]
	tableByTarget       tree.Map[target, TableID] // downstream table -> the live table that replicates into it
	tableNames          tree.Map[TableID, string] // cached "schema.name"
	tablesOf            pairs                     // changefeed -> tables
	spans               spanIndex                 // table -> dispatchers in key order
	loads               tree.Map[Incarnation, Load]
	placed              pairs                             // incarnation -> dispatchers in any phase but absent
	pending             pairs                             // incarnation -> dispatchers in Starting or Stopping
	absent              pairs                             // changefeed -> absent dispatchers
	runningSets         runningSetIndex                   // changefeed, incarnation -> running set
	withoutMinimum      positionIndex                     // changefeed -> dispatchers in no running set, by position
	waiting             pairs                             // incarnation -> dispatchers blocked at a barrier
	tallies             tallies                           // open barrier -> progress of its participants
	barriersOf          tree.Map[groupBarrier, struct{}]  // group of tables -> open barriers
	dropping            tree.Map[droppingTable, struct{}] // name -> tables that are being dropped
	operatorsByDest     pairs                             // destination incarnation -> running operators
	incoming            tree.Map[Incarnation, uint32]     // moves whose origin has not stopped
	removals            rangeIndex                        // ranges that a removal holds
	operatorsByDeadline pairs                             // deadline -> running operators that are not stuck
	operatorsByEnd      pairs                             // log index of the end -> finished operators
	requestsBySeq       tree.Map[uint64, RequestID]
	historyByEnd        tree.Map[uint64, recordKey]  // PlacementRecord.Seq -> history
	historyByGroup      tree.Map[pair, recordKey]    // see PlacementRecord.groupKey
	isolated            pairs                        // group -> tables that are isolated shards
	barriersByEnd       tree.Map[uint64, BarrierKey] // Barrier.Seq -> ended barriers
	reserved            int                          // dispatchers that running splits will add
}

// Load summarizes an incarnation's placements.
type Load struct {
	// Placements counts its placements in any phase but absent.
	Placements uint32
	// Set is the size of the running set: the placements that were reported running and have not ended. SetHash is the sum
	// of their PairHash. Heartbeats must match both.
	Set     uint32
	SetHash uint64
}

type recordKey struct {
	dispatcher DispatcherID
	epoch      Epoch
}

func compareRecords(x, y recordKey) int {
	return cmp.Or(cmp.Compare(x.dispatcher, y.dispatcher), cmp.Compare(x.epoch, y.epoch))
}

// New returns the state before the first log entry.
func New() *State {
	s := &State{data: newData()}
	s.meta = Meta{Level: Level1, Policy: DefaultPolicy()}
	s.sealMeta()
	return s
}

func newData() data {
	return data{
		servers: newRowset(SectionServers, cmp.Compare[ServerID], func(r Server) ServerID { return r.ID }, (*Server).code),
		nodes:   newRowset(SectionNodes, cmp.Compare[NodeName], func(r Node) NodeName { return r.Name }, (*Node).code),
		changefeeds: newRowset(SectionChangefeeds, cmp.Compare[ChangefeedID],
			func(r Changefeed) ChangefeedID { return r.ID }, (*Changefeed).code),
		tables:      newRowset(SectionTables, cmp.Compare[TableID], func(r Table) TableID { return r.ID }, (*Table).code),
		dispatchers: dispatcherSet{scratch: new(Dispatcher)},
		operators:   newRowset(SectionOperators, cmp.Compare[OpID], func(r Operator) OpID { return r.ID }, (*Operator).code),
		finishedOps: newRowset(SectionFinished, cmp.Compare[OpID], func(r Operator) OpID { return r.ID }, (*Operator).code),
		requests:    newRowset(SectionRequests, cmp.Compare[RequestID], func(r requestRow) RequestID { return r.ID }, (*requestRow).code),
		history: newRowset(SectionHistory, compareRecords,
			func(r PlacementRecord) recordKey { return recordKey{r.Dispatcher, r.Epoch} }, (*PlacementRecord).code),
		barriers:      newRowset(SectionBarriers, compareBarrierKeys, func(r Barrier) BarrierKey { return r.Key }, (*Barrier).code),
		endedBarriers: newRowset(SectionBarrierRecords, compareBarrierKeys, func(r Barrier) BarrierKey { return r.Key }, (*Barrier).code),
		revocations:   newRowset(SectionRevocations, cmp.Compare[string], func(r Revocation) string { return r.Name }, (*Revocation).code),
		pins:          newRowset(SectionPins, cmp.Compare[DispatcherID], func(r pin) DispatcherID { return r.Dispatcher }, (*pin).code),
		stragglers: newRowset(SectionStragglers, cmp.Compare[Incarnation],
			func(r Straggler) Incarnation { return r.Incarnation }, (*Straggler).code),
		warmUpFailures: newRowset(SectionWarmUpFailures, compareWarmUpSubjects,
			func(r WarmUpFailure) WarmUpSubject { return r.WarmUpSubject }, (*WarmUpFailure).code),
		workerLosses: newRowset(SectionWorkerLosses, comparePairs, func(r WorkerLoss) pair { return r.key() }, (*WorkerLoss).code),
		shardLosses: newRowset(SectionShardLosses, cmp.Compare[DispatcherID],
			func(r ShardLoss) DispatcherID { return r.Shard }, (*ShardLoss).code),
		arrivals:       newRowset(SectionArrivals, compareArrivalKeys, Arrival.key, (*Arrival).code),
		markers:        newRowset(SectionMarkers, compareMarkers, Marker.key, (*Marker).code),
		countedReports: newRowset(SectionCountedReports, compareReportKeys, CountedReport.key, (*CountedReport).code),
		clockReadings:  newRowset(SectionClockReadings, cmp.Compare[uint64], clockReading.key, (*clockReading).code),
		derived:        newDerived(),
	}
}

func newDerived() derived {
	return derived{
		nodeOf:              tree.New[Incarnation, NodeName](cmp.Compare[Incarnation]),
		endedNodes:          tree.New[Incarnation, NodeName](cmp.Compare[Incarnation]),
		feedByName:          tree.New[string, ChangefeedID](cmp.Compare[string]),
		tableByTarget:       tree.New[target, TableID](compareTargets),
		tableNames:          tree.New[TableID, string](cmp.Compare[TableID]),
		tablesOf:            newPairs(),
		spans:               newSpanIndex(),
		loads:               tree.New[Incarnation, Load](cmp.Compare[Incarnation]),
		placed:              newPairs(),
		pending:             newPairs(),
		absent:              newPairs(),
		runningSets:         newRunningSetIndex(),
		withoutMinimum:      newPositionIndex(),
		waiting:             newPairs(),
		tallies:             newTallies(),
		barriersOf:          tree.New[groupBarrier, struct{}](compareGroupBarriers),
		dropping:            tree.New[droppingTable, struct{}](compareDroppingTables),
		operatorsByDest:     newPairs(),
		incoming:            tree.New[Incarnation, uint32](cmp.Compare[Incarnation]),
		removals:            newRangeIndex(),
		operatorsByDeadline: newPairs(),
		operatorsByEnd:      newPairs(),
		requestsBySeq:       tree.New[uint64, RequestID](cmp.Compare[uint64]),
		historyByEnd:        tree.New[uint64, recordKey](cmp.Compare[uint64]),
		historyByGroup:      tree.New[pair, recordKey](comparePairs),
		isolated:            newPairs(),
		barriersByEnd:       tree.New[uint64, BarrierKey](cmp.Compare[uint64]),
	}
}

// View returns a copy-on-write snapshot in O(1).
func (s *State) View() *View { return &View{data: s.cloneData()} }

func (d *data) cloneData() data {
	return data{
		meta: d.meta, hash: hasher{sum: d.hash.sum}, simulatedLevel: d.simulatedLevel,
		servers: d.servers.clone(), nodes: d.nodes.clone(), changefeeds: d.changefeeds.clone(), tables: d.tables.clone(),
		dispatchers: d.dispatchers.clone(), operators: d.operators.clone(), finishedOps: d.finishedOps.clone(),
		requests: d.requests.clone(), history: d.history.clone(), barriers: d.barriers.clone(), endedBarriers: d.endedBarriers.clone(),
		revocations: d.revocations.clone(), pins: d.pins.clone(), stragglers: d.stragglers.clone(),
		warmUpFailures: d.warmUpFailures.clone(), workerLosses: d.workerLosses.clone(), shardLosses: d.shardLosses.clone(),
		arrivals: d.arrivals.clone(), markers: d.markers.clone(), countedReports: d.countedReports.clone(),
		clockReadings: d.clockReadings.clone(), derived: d.cloneDerived(),
	}
}

func (d *derived) cloneDerived() derived {
	return derived{
		nodeOf:              tree.Clone(&d.nodeOf),
		endedNodes:          tree.Clone(&d.endedNodes),
		feedByName:          tree.Clone(&d.feedByName),
		tableByTarget:       tree.Clone(&d.tableByTarget),
		tableNames:          tree.Clone(&d.tableNames),
		tablesOf:            d.tablesOf.clone(),
		spans:               d.spans.clone(),
		loads:               tree.Clone(&d.loads),
		placed:              d.placed.clone(),
		pending:             d.pending.clone(),
		absent:              d.absent.clone(),
		operatorsByDest:     d.operatorsByDest.clone(),
		incoming:            tree.Clone(&d.incoming),
		removals:            d.removals.clone(),
		operatorsByEnd:      d.operatorsByEnd.clone(),
		requestsBySeq:       tree.Clone(&d.requestsBySeq),
		historyByEnd:        tree.Clone(&d.historyByEnd),
		historyByGroup:      tree.Clone(&d.historyByGroup),
		isolated:            d.isolated.clone(),
		barriersByEnd:       tree.Clone(&d.barriersByEnd),
		runningSets:         d.runningSets.clone(),
		withoutMinimum:      d.withoutMinimum.clone(),
		waiting:             d.waiting.clone(),
		tallies:             d.tallies.clone(),
		barriersOf:          tree.Clone(&d.barriersOf),
		dropping:            tree.Clone(&d.dropping),
		operatorsByDeadline: d.operatorsByDeadline.clone(),
		reserved:            d.reserved,
	}
}

// ownScratch allocates new encoding buffers, so that a fork can be written concurrently with its origin.
func (d *data) ownScratch() {
	d.servers.scratch, d.nodes.scratch, d.changefeeds.scratch = new(Server), new(Node), new(Changefeed)
	d.tables.scratch, d.dispatchers.scratch = new(Table), new(Dispatcher)
	d.operators.scratch, d.finishedOps.scratch = new(Operator), new(Operator)
	d.requests.scratch, d.history.scratch = new(requestRow), new(PlacementRecord)
	d.barriers.scratch, d.endedBarriers.scratch = new(Barrier), new(Barrier)
	d.revocations.scratch, d.pins.scratch, d.stragglers.scratch = new(Revocation), new(pin), new(Straggler)
	d.warmUpFailures.scratch, d.workerLosses.scratch, d.shardLosses.scratch = new(WarmUpFailure), new(WorkerLoss), new(ShardLoss)
	d.arrivals.scratch, d.markers.scratch = new(Arrival), new(Marker)
	d.countedReports.scratch, d.clockReadings.scratch = new(CountedReport), new(clockReading)
	d.hash.coder = wire.Coder{}
}

// sealMeta brings the meta row's share of the hash up to date.
func (s *State) sealMeta() {
	now := s.digestMeta()
	s.hash.sum.sub(s.metaDigest)
	s.hash.sum.add(now)
	s.metaDigest = now
}

func (s *State) digestMeta() Digest {
	s.hash.coder.Reset()
	s.meta.code(&s.hash.coder)
	return digestOf(uint8(SectionMeta), s.hash.coder.Bytes())
}
