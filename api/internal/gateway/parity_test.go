package gateway_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// row holds the fields of a request that succeeds, and of one that fails with a reason code. The rows run in order, the
// failing request first. A mutation gets a request id, and $OP is the id of the newest operator.
type row struct{ method, good, bad, reason string }

const (
	source  = `"source": "postgres://u@a/db"`
	broken  = `"source": "` + brokenURI + `"`
	barrier = `"changefeed": "feed", "at": {"ts": 50, "stage": "STAGE_DDL"}`
	future  = `"read": {"consistency": "CONSISTENCY_STALE", "min_index": 1000000}`
	move    = `{"kind": "OPERATOR_KIND_MOVE", "dispatcher": 2, "from": "n1", "to": "n2"}`
)

var rows = []row{
	{"Cluster/UpgradeCluster", ``, `"level": 99`, "FEATURE_LEVEL"},
	{"Cluster/GetStatus", `"probe_members": true`, future, "INDEX_NOT_REACHED"},
	{"Cluster/GetServerStatus", ``, ``, ""}, // fails only for a role
	{"Cluster/HashAt", `"index": 5`, `"index": "18446744073709551615"`, "HASH_NOT_KEPT"},
	{"Cluster/SetPolicy", `"policy": {"max_nodes": 9}, "update_fields": ["max_nodes"]`, `"update_fields": ["x"]`, "MALFORMED"},
	{"Cluster/GetPolicy", ``, future, "INDEX_NOT_REACHED"},

	{"Barriers/ListBarriers", `"changefeed": "feed"`, `"changefeed": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Barriers/GetBarrier", barrier, `"changefeed": "feed", "at": {"ts": 1, "stage": "STAGE_DDL"}`, "UNKNOWN_BARRIER"},
	{"Explain/ExplainBarrier", barrier, `"changefeed": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Barriers/DecideBarrier", barrier + `, "permission": 1, "decision": 1`, barrier + `, "decision": 1`, "STALE_PERMISSION"},

	{"Explain/DryRun", `"admit_operator": {"operator": ` + move + `}`, ``, "MALFORMED"},
	{"Operators/AdmitOperator", `"operator": ` + move, `"operator": {"kind": "OPERATOR_KIND_ADD", "dispatcher": 3, "to": "x"}`, "UNKNOWN_NODE"},
	{"Operators/GetOperator", `"op_id": $OP`, `"op_id": 1`, "NO_SUCH_OPERATOR"},
	{"Operators/ListOperators", ``, `"page_token": "!"`, "MALFORMED"},
	{"Operators/WaitOperator", `"op_id": $OP, "wait_ms": 100`, `"op_id": 1`, "NO_SUCH_OPERATOR"},
	{"Explain/ExplainOperator", `"op_id": $OP`, `"op_id": 1`, "NO_SUCH_OPERATOR"},
	{"Explain/ExplainRequest", `"request_id": "Operators/AdmitOperator good"`, `"request_id": "x"`, "UNKNOWN_REQUEST"},
	{"Operators/AdmitBatch", `"operators": [` + move + `, {"kind": 1, "dispatcher": 3, "to": "n2"}]`, ``, "MALFORMED"},
	{
		"Operators/AdmitMany", `"operators": [{"kind": 1, "dispatcher": 4, "to": "n2"}]`,
		`"all_or_nothing": true, "operators": [` + move + `]`, "ITEM_REFUSED",
	},
	{"Operators/CancelOperator", `"op_id": $OP`, `"op_id": 1`, "NO_SUCH_OPERATOR"},

	{"Dispatchers/ListDispatchers", `"page_size": 4`, `"changefeed": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Dispatchers/GetDispatcher", `"dispatcher": 3`, `"dispatcher": 99`, "UNKNOWN_DISPATCHER"},
	{"Dispatchers/GetHistory", `"dispatcher": 6`, `"dispatcher": 99`, "UNKNOWN_DISPATCHER"},
	{"Explain/ExplainDispatcher", `"dispatcher": 2`, `"dispatcher": 99`, "UNKNOWN_DISPATCHER"},
	{"Explain/GetStateAt", `"index": 12`, `"index": 1000000`, "INDEX_NOT_YET"},

	{"History/ListEvents", `"kinds": ["leader"]`, `"since_unix_ms": 2, "until_unix_ms": 1`, "MALFORMED"},
	{"History/ListSeries", `"names": ["feed"], "until_unix_ms": 1700000000000`, ``, "MALFORMED"},

	{"Changes/Watch", `"after_index": 10`, `"generation": 1`, "WATCH_EXPIRED"},
	{"Changes/ListEntries", `"descending": true`, `"filter": {"kinds": [99]}`, "MALFORMED"},
	{"Overview/ListOwnership", ``, `"at_index": 1000000`, "INDEX_NOT_YET"},
	{"Overview/ListConcerns", ``, future, "INDEX_NOT_REACHED"},

	{"Sources/ListSourceTables", source, broken, "SOURCE_ERROR"},
	{"Sources/PlanTables", source + `, "tables": [{"name": "é<&>\u2028"}]`, broken, "SOURCE_ERROR"},
	{"Sources/InstallEventTrigger", source, broken, "SOURCE_ERROR"},
	{"Sources/UninstallEventTrigger", source, broken, "SOURCE_ERROR"},
	{"Sources/ListBlockers", source, broken, "SOURCE_ERROR"},
	{"Sources/ListSlots", source, broken, "SOURCE_ERROR"},
	{"Sources/DropSlot", source + `, "slot": "slot", "force": true`, source + `, "slot": "slot"`, "SLOT_IN_USE"},
	{"Sinks/ListLeftovers", `"changefeed": "old", "sink": "sqlite:/y"`, `"changefeed": "old", "sink": "` + brokenURI + `"`, "SOURCE_ERROR"},
	{"Sinks/CleanSink", `"changefeed": "old", "sink": "sqlite:/y"`, `"changefeed": "feed", "sink": "sqlite:/y"`, "CHANGEFEED_EXISTS"},

	{
		"Changefeeds/CreateChangefeed", `"name": "shop", ` + source + `, "sink": "sqlite:/z", "sink_fenced": true`,
		`"name": "feed", ` + source + `, "sink": "sqlite:/z", "sink_fenced": true`, "CHANGEFEED_EXISTS",
	},
	{"Changefeeds/CheckChangefeed", `"name": "shop"`, `"name": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Changefeeds/ListChangefeeds", ``, `"page_token": "!"`, "MALFORMED"},
	{"Changefeeds/GetChangefeed", `"name": "feed"`, `"name": "é<&>"`, "UNKNOWN_CHANGEFEED"},
	{
		"Tables/AddTables", `"changefeed": "shop", "tables": [{"name": "a", "split_keys": ["/wA="]}, {"name": "b"}]`,
		`"changefeed": "feed", "tables": [{"name": "t"}]`, "TABLE_EXISTS",
	},
	{"Tables/ListTables", `"changefeed": "shop"`, `"changefeed": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Verifications/WaitChangefeed", `"name": "shop", "position": {"ts": 99, "stage": "STAGE_ROWS"}`, `"name": "feed"`, "NOT_COMPARABLE"},
	{"Verifications/VerifyChangefeed", `"name": "shop", "id": "v", "cancel": true`, `"name": "feed", "id": "v"`, "NOT_COMPARABLE"},
	{"Monitoring/SetLagThreshold", `"name": "shop", "lag_threshold_ms": 5000`, `"name": "shop", "lag_threshold_ms": 1`, "MALFORMED"},
	{"Monitoring/ListTroubledSpans", ``, `"changefeed": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Verifications/ScheduleVerification", `"name": "shop", "every_ms": 86400000`, `"name": "shop", "every_ms": 1`, "MALFORMED"},
	{"Tables/CopyTables", `"changefeed": "shop", "tables": [{"name": "a"}]`, `"changefeed": "feed"`, "NEEDS_PGOUTPUT"},
	{"Tables/DropTables", `"changefeed": "shop", "tables": [{"name": "b"}]`, `"changefeed": "shop", "tables": [{"name": "x"}]`, "UNKNOWN_TABLE"},
	{"Changefeeds/PauseChangefeed", `"name": "shop"`, `"name": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Changefeeds/MigrateChangefeed", `"name": "shop"`, `"name": "feed"`, "NEEDS_PGOUTPUT"},
	{"Changefeeds/UpdateChangefeed", `"name": "shop", "sync_point_every": 0`, `"name": "x", "sync_point_every": 0`, "UNKNOWN_CHANGEFEED"},
	{"Changefeeds/ResumeChangefeed", `"name": "shop"`, `"name": "feed"`, "CHANGEFEED_NOT_PAUSED"},
	{"Changefeeds/RemoveChangefeed", `"name": "shop", "keep_slot": true`, `"name": "x"`, "UNKNOWN_CHANGEFEED"},

	{"Nodes/ListNodes", ``, `"page_token": "!"`, "MALFORMED"},
	{"Nodes/GetNode", `"name": "n1"`, `"name": "x"`, "UNKNOWN_NODE"},
	{"Nodes/StartDrain", `"name": "n2"`, `"name": "x"`, "UNKNOWN_NODE"},
	{"Nodes/ClearDrain", `"name": "n2"`, `"name": "n1"`, "NODE_NOT_DRAINING"},
	{"Nodes/FenceNode", `"name": "n2", "why": "test"`, `"name": "x"`, "UNKNOWN_NODE"},

	{"Scheduling/GetPlan", ``, `"read": {"consistency": "CONSISTENCY_STALE"}`, "NOT_LEADER"},
	{"Scheduling/ConfigureNode", `"name": "n1", "set_labels": {"zone": "a"}`, `"name": "n1", "weight": 10001`, "MALFORMED"},
	{"Scheduling/SetPlacementRules", `"changefeed": "feed", "rules": {"require": {"zone": "a"}}`, `"changefeed": "x"`, "UNKNOWN_CHANGEFEED"},
	{"Scheduling/PinDispatcher", `"dispatcher": 1, "node": "n1"`, `"dispatcher": 1, "node": "n2"`, "LABELS_MISSING"},
	{"Scheduling/RemoveNode", `"name": "retired"`, `"name": "n1"`, "NODE_LIVE"},

	{"Groups/CreateGroup", `"name": "g", "shards": ["é<&>"]`, `"name": "feed"`, "CHANGEFEED_EXISTS"},
	{"Groups/ChangeShards", `"group": "g", "add": ["b"]`, `"group": "g", "remove": ["x"]`, "UNKNOWN_SHARD"},
	{"Groups/UpdateGroup", `"name": "g", "placement": {"spread_by": "zone"}`, `"name": "g", "update_fields": ["x"]`, "MALFORMED"},
	{"Groups/SetShards", `"group": "g", "shards": ["b"]`, `"group": "feed"`, "UNKNOWN_GROUP"},
	{"Groups/PauseGroup", `"name": "g"`, `"name": "feed"`, "UNKNOWN_GROUP"},
	{"Groups/GetGroup", `"name": "g"`, `"name": "feed"`, "UNKNOWN_GROUP"},
	{"Groups/Reshard", `"dispatchers": [$SHARD, $OTHER], "count": 1`, `"dispatchers": [1], "count": 2`, "MALFORMED"},
	{"Groups/ResizeGroup", `"name": "counted", "count": 3`, `"name": "counted", "count": 10001`, "MALFORMED"},
	{"Groups/RequestBarrier", `"group": "counted", "name": "b"`, `"group": "counted"`, "MALFORMED"},
	{"Groups/GetGroupBarrier", `"group": "counted", "name": "b", "wait_ms": 10`, `"group": "counted", "name": "x"`, "UNKNOWN_BARRIER"},
	{"Groups/CancelBarrier", `"group": "counted", "name": "b"`, `"group": "counted", "name": "x"`, "UNKNOWN_BARRIER"},
	{"Groups/ListGroupBarriers", `"group": "counted"`, `"group": "x"`, "UNKNOWN_GROUP"},
	{"Groups/GetWatermark", `"group": "counted"`, `"group": "feed"`, "UNKNOWN_GROUP"},
	{"Groups/ListGroups", ``, `"page_token": "!"`, "MALFORMED"},
	{"Groups/ListShards", `"group": "g"`, `"group": "x"`, "UNKNOWN_GROUP"},
	{"Groups/GetOwner", `"group": "g", "key": "b"`, `"group": "g"`, "MALFORMED"},
	{"Groups/WatchOwners", `"group": "g"`, `"group": "x"`, "UNKNOWN_GROUP"},
	{"Groups/ResumeGroup", `"name": "g"`, `"name": "g", "shards": ["x"]`, "UNKNOWN_SHARD"},
	{"Groups/RemoveGroup", `"name": "g"`, `"name": "x"`, "UNKNOWN_GROUP"},

	{"Revocations/Revoke", `"name": "gone", "why": "test"`, `"name": "s1"`, "REVOCATION_UNSAFE"},
	{"Revocations/ListRevocations", ``, `"page_token": "!"`, "MALFORMED"},
	{"Revocations/Unrevoke", `"name": "gone.agent"`, `"name": "x"`, "NOT_REVOKED"},

	{"Backups/CreateBackup", `"read": {"consistency": "CONSISTENCY_STALE"}`, ``, "NOT_LEADER"},
	{"Members/ListMembers", ``, future, "INDEX_NOT_REACHED"},
	{"Members/TransferLeadership", `"id": "s1"`, `"id": "x"`, "TRANSFER_FAILED"},
	{"Members/RemoveServer", `"id": "s3"`, `"id": "x"`, "UNKNOWN_SERVER"},
}

// methods returns every method of weir.v1 by SERVICE/METHOD.
func methods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage("weir.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			for j, list := 0, file.Services().Get(i).Methods(); j < list.Len(); j++ {
				all[strings.TrimPrefix(pathOf(list.Get(j)), "/weir.v1.")] = list.Get(j)
			}
		}
		return true
	})
	return all
}

// step is one call of a row, and its answer.
type step struct {
	answer

	name string
}

// streamLimit is the number of messages that are compared of an endless stream.
const streamLimit = 3

// runRows calls a follower of a new cluster, so that mutations and linearizable reads are forwarded.
func runRows(t *testing.T, connect protocol) (steps []step) {
	synctest.Test(t, func(t *testing.T) {
		c, all := newCluster(t), methods()
		operator, reader, agent := connect(t, c, "ann.operator", "s2"), connect(t, c, "bob.reader", "s2"), connect(t, c, "n1.agent", "s2")
		for _, r := range rows {
			method := all[r.method]
			require.NotNil(t, method, r.method)
			call := func(kind string, as caller, fields, id string) answer {
				if method.Input().Fields().ByName("header") != nil {
					fields = strings.TrimSuffix(fmt.Sprintf(`"header": {"request_id": "%s %s"}, %s`, r.method, id, fields), ", ")
				}
				var newest uint64
				for op := range c.Log.View().Operators() {
					newest = max(newest, uint64(op.ID))
				}
				fields = c.withShards(t, fields)
				a := as(t, method, "{"+strings.ReplaceAll(fields, "$OP", fmt.Sprint(newest))+"}", streamLimit)
				synctest.Wait()
				steps = append(steps, step{a, r.method + ", " + kind})
				return a
			}
			call("as an agent", agent, r.good, "agent")
			call("as a reader", reader, r.good, "reader")
			if r.reason != "" {
				failure := call("failing", operator, r.bad, "bad").failure
				assert.Equal(t, r.reason, infoOf(failure).GetReason(), "%s: %v", r.method, failure)
			}
			good := call("succeeding", operator, r.good, "good")
			assert.Nil(t, good.failure.Err(), r.method) //nolint:testifylint // NoError would have to be fatal
			assert.NotEmpty(t, good.messages, r.method)
			call("retried", operator, r.good, "good")
		}
	})
	return steps
}

// Two equal clusters get the same calls, one over each protocol.
func TestJSONResponsesMatchGRPC(t *testing.T) {
	want, got := runRows(t, overGRPC), runRows(t, overJSON)
	require.Len(t, got, len(want))
	for i, w := range want {
		if g := got[i]; !sameError(w.answer, g.answer) ||
			!slices.EqualFunc(w.messages, g.messages, proto.Equal) {
			t.Errorf("%s\ngRPC: %s\nJSON: %s", w.name, w.answer, g.answer)
		}
	}
}

// sameError decodes the details, whose encoding is not deterministic.
func sameError(a, b answer) bool {
	return a.failure.Code() == b.failure.Code() && a.failure.Message() == b.failure.Message() &&
		slices.EqualFunc(a.failure.Details(), b.failure.Details(), func(x, y any) bool { return proto.Equal(x.(proto.Message), y.(proto.Message)) })
}

func (a answer) String() string {
	text := fmt.Sprint(a.failure.Proto())
	for _, m := range a.messages {
		text += fmt.Sprint(m)
	}
	return text
}

// A method is client-facing if an operator may call it.
func TestEveryClientFacingMethodHasARow(t *testing.T) {
	var paths []string
	others := methods()
	for _, r := range rows {
		paths = append(paths, "/weir.v1."+r.method)
		delete(others, r.method)
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		viaGRPC, viaJSON := overGRPC(t, c, "ann.operator", "s1"), overJSON(t, c, "ann.operator", "s1")
		for name, method := range others {
			assert.Equal(t, "PERMISSION_DENIED", infoOf(viaGRPC(t, method, "{}", 1).failure).GetReason(), "add a row for %s", name)
			assert.Equal(t, "UNKNOWN_METHOD", infoOf(viaJSON(t, method, "{}", 1).failure).GetReason(), "add a row for %s", name)
		}
	})
	withFixture(t, func(t *testing.T, f *fixture) {
		var document struct{ Paths map[string]any }
		require.NoError(t, json.Unmarshal([]byte(bodyOf(t, f.do(get("/openapi.json")))), &document))
		require.ElementsMatch(t, paths, slices.Collect(maps.Keys(document.Paths)), "run make generate")
	})
}
