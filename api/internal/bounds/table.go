package bounds

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/fsm"
)

// Limit bounds one field.
type Limit struct {
	// Bytes bounds a string, or each string of a list, or each entry of a map.
	Bytes int
	// Count bounds the elements of a list or a map.
	Count int
	// Text marks a description that a node has written. It is truncated instead of rejected, because the report that it belongs to
	// must arrive, and its secrets are removed.
	Text bool
	// Remedy is the advice for a list that is too long, if splitting it would change its meaning.
	Remedy string
}

// The state machine has stricter rules for most fields, with better messages. These limits leave room for those rules to apply, and
// only keep a field from costing much memory or from filling a verdict that quotes it.
const (
	nameBytes = 512
	lineBytes = 4 << 10
	keyBytes  = 256 << 10
	// workerTextBytes is the length that the leader keeps of a shard's failure or stall.
	workerTextBytes = 1 << 10

	shortList = 1 << 10
	shardList = 20_000
	tableList = 100_000
	// longList is for an agent's lists of all its placements.
	longList = MaxAgentValues
)

// limits assigns a limit to every string, list and map of every request, as MESSAGE.FIELD. A bare .FIELD stands for that field in all
// messages that are not listed.
func limits() map[string]Limit {
	table := map[string]Limit{}
	set := func(l Limit, fields string) {
		for field := range strings.FieldsSeq(fields) {
			table[field] = l
		}
	}
	set(Limit{Bytes: nameBytes}, `.name .node .group .changefeed .server .address .cluster .id .task .slot .boot_id .request_id .fingerprint
		.wal_status .version JoinRequest.raft_address JoinRequest.directory OperatorSpec.from OperatorSpec.to PlacementRules.spread_by
		PullHistoryRequest.process TaskResult.plugin .shard ReconciliationResult.origin`)
	set(Limit{Bytes: lineBytes}, `.source .sink .page_token .why .by .schema .table TableRef.name TableSpec.name SourceTable.name Progress.cursors
		ListShardsRequest.name_contains PlacementReport.notes Progress.notes`)
	set(Limit{Bytes: keyBytes}, `Span.start Span.end Span.start_text Span.end_text Key.text GetOwnerRequest.key Progress.split_key
		ReconciliationResult.cursor`)
	// These come from a source. Rejecting them would end the agent's session or task, and no report would say why.
	set(Limit{Bytes: MaxBytes}, `BarrierSpec.statement RowDifference.key SliceResult.cursor`)

	set(Limit{Bytes: 128, Text: true}, `.reason Progress.stall_reason Progress.skip_reason Heartbeat.gate_reason`)
	set(Limit{Bytes: 2 * lineBytes, Text: true}, `.detail Progress.stall_detail Progress.skip_detail Problem.remedy SourceFinding.next_step
		SourceFinding.command CatalogDifference.next_step CatalogDifference.command CatalogDifference.statement
		ErrorParts.summary ErrorParts.cause ErrorParts.next_step ErrorParts.statement ReportExitRequest.cause`)
	set(Limit{Bytes: lineBytes, Text: true, Count: tableList}, `TaskResult.blockers`)

	set(Limit{Bytes: 64, Count: 64}, `Hello.source_schemes Hello.sink_schemes .capabilities`)
	set(Limit{Bytes: nameBytes, Count: shortList}, `.update_fields .kinds ListSeriesRequest.names ConfigureNodeRequest.remove_labels
		ConfigureNodeRequest.set_labels RegisterRequest.labels PlacementRules.require OperatorSpec.targets OperatorSpec.sources
		ReshardRequest.dispatchers
		OperatorSpec.spans OperatorSpec.split_at`)
	set(Limit{Bytes: keyBytes, Count: shortList}, `Key.values OperatorSpec.split_keys`)
	set(Limit{Bytes: keyBytes, Count: tableList}, `TableSpec.split_keys TableSpec.split_at`)
	set(Limit{Bytes: nameBytes, Count: shardList}, `.shards ChangeShardsRequest.add ChangeShardsRequest.remove ChangeShardsRequest.park
		PollTasksRequest.running .operators Heartbeat.progress Report.reports BarrierReports.reports`)
	set(Limit{Bytes: nameBytes, Count: 2 * tableList, Remedy: "spread the shards over several groups"}, `SetShardsRequest.shards`)
	set(Limit{Bytes: lineBytes, Count: tableList}, `.tables .exclude TablePatterns.include BarrierReport.traces BarrierSpec.drop BarrierSpec.add BarrierSpec.rename
		Leftovers.replicas Leftovers.metadata SourceStatus.findings SourceTable.columns SourceTable.key_columns SourceTable.key_types
		SourceTable.children TableVerification.differences TaskFailure.problems TaskResult.source_tables TaskResult.slots TaskResult.warnings
		TaskResult.sources Heartbeat.crews ReconciliationResult.differences ReconciliationResult.updates`)
	set(Limit{Count: longList}, `GoodbyeRequest.stopped PairList.pairs BarrierReport.pairs BarrierReport.except`)
	set(Limit{Bytes: fsm.MaxArrivalValue, Count: fsm.MaxBarrierShards}, `BarrierReport.values`)
	set(Limit{Bytes: fsm.MaxServerRuns, Count: fsm.MaxBarrierShards}, `BarrierReport.server_runs`)
	set(Limit{Count: 8}, `Traffic.unreached`)
	return table
}

// workerCounts has the lists of which a group's worker needs fewer elements than an agent. The leader keeps them for each session.
func workerCounts() map[string]int {
	return map[string]int{"Heartbeat.crews": 16, "BarrierReports.reports": 16}
}

// NeedsLimit reports whether a field can have any size.
func NeedsLimit(f protoreflect.FieldDescriptor) bool { return isString(f) || f.IsList() || f.IsMap() }

func isString(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind
}

func qualified(f protoreflect.FieldDescriptor) string {
	return string(f.ContainingMessage().Name()) + "." + string(f.Name())
}

// limitOf returns false if the table has no limit that fits the field's type.
func limitOf(table map[string]Limit, f protoreflect.FieldDescriptor) (Limit, bool) {
	l, listed := table[qualified(f)]
	if !listed {
		l = table["."+string(f.Name())]
	}
	return l, (l.Bytes > 0 || (!isString(f) && !f.IsMap())) && (l.Count > 0) == (f.IsList() || f.IsMap())
}
