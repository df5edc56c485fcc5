package cli

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
	"github.com/weir-project/weir/internal/testing/cluster"
)

// teamRules states what each method does for a team's certificate, independently of the server.
var teamRules = map[string]string{
	"denies foreign objects": `CreateGroup GetGroup UpdateGroup ChangeShards ResizeGroup Reshard PauseGroup ResumeGroup RemoveGroup ListShards GetOwner
		WatchOwners GetNode FenceNode StartDrain ClearDrain ConfigureNode RemoveNode PinDispatcher AdmitOperator CancelOperator GetOperator
		WaitOperator ExplainOperator GetDispatcher GetHistory ExplainDispatcher DryRun ListSeries
		RequestBarrier GetGroupBarrier ListGroupBarriers CancelBarrier GetWatermark SetShards`,
	"lists its own": `ListGroups ListNodes ListOperators ListDispatchers ListOwnership ListConcerns ListEvents ListEntries Watch GetStatus`,
	"names nothing": `ListChangefeeds ListBarriers ListTroubledSpans GetServerStatus ListMembers GetPolicy ExplainRequest`,
	"is denied": `CreateBackup GetBarrier DecideBarrier ExplainBarrier CreateChangefeed GetChangefeed PauseChangefeed UpdateChangefeed ResumeChangefeed
		RemoveChangefeed MigrateChangefeed CheckChangefeed HashAt SetPolicy AnnounceServer UpgradeCluster GetStateAt PullHistory Join RemoveServer
		TransferLeadership SetLagThreshold AdmitBatch AdmitMany Revoke Unrevoke ListRevocations SetPlacementRules GetPlan Register Goodbye ReportExit
		Session ListLeftovers CleanSink ListSourceTables PlanTables ListSlots DropSlot InstallEventTrigger UninstallEventTrigger ListBlockers
		AddTables DropTables CopyTables ListTables PollTasks ConfirmTask FinishTask VerifyChangefeed ScheduleVerification WaitChangefeed`,
}

var denial = regexp.MustCompile(`"reason":\s*"PERMISSION_DENIED"`)

type jsonObject = map[string]any

// objectsOf returns a value for each field by which a request can name an object of a group.
func objectsOf(view *fsm.View, name string) jsonObject {
	group, _ := view.Group(name)
	_, shard, _ := view.Shard(group, "0")
	var operator fsm.OpID
	for op := range view.FinishedOperators() {
		if op.Changefeed == name {
			operator = op.ID
		}
	}
	worker := name + "/w1"
	return jsonObject{
		"name": name, "names": name, "group": name, "changefeed": name, "node": worker, "from": worker, "to": worker, "targets": worker,
		"dispatcher": uint64(shard.ID), "dispatchers": uint64(shard.ID), "sources": uint64(shard.ID), "op_id": uint64(operator), "operator": uint64(operator),
	}
}

func valueFor(f protoreflect.FieldDescriptor, objects jsonObject) (any, bool) {
	name, message := string(f.Name()), string(f.Parent().Name())
	if name == "name" && (strings.Contains(message, "Node") || strings.Contains(message, "Drain")) {
		name = "node"
	}
	if name == "name" && f.ContainingMessage().Fields().ByName("group") != nil && strings.Contains(message, "Barrier") {
		name = "barrier" // which is no object of its own
	}
	value, known := objects[name]
	_, isText := value.(string)
	if f.IsList() {
		value = []any{value}
	}
	return value, known && (isText && f.Kind() == protoreflect.StringKind || !isText && f.Kind() == protoreflect.Uint64Kind)
}

// widest returns a request that names only the given objects, and otherwise asks for as much as possible.
func widest(m protoreflect.MessageDescriptor, objects jsonObject) jsonObject {
	wide := jsonObject{
		"header": jsonObject{"request_id": rand.Text()}, "include_groups": true, "filter": jsonObject{"include_groups": true}, "after_index": 2,
		"probe_members": true, "periodic": true, "state": 2, "kind": 2, "request_id": "by-admin",
	}
	request := jsonObject{}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if value, ok := valueFor(f, objects); ok {
			request[string(f.Name())] = value
		} else if value, ok := wide[string(f.Name())]; ok {
			request[string(f.Name())] = value
		}
	}
	return request
}

// trespasses returns the requests that name a foreign object in one field, at any depth: alone, and beside the team's own objects.
func trespasses(m protoreflect.MessageDescriptor, own, foreign jsonObject) (all []jsonObject) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		var values []any
		if value, ok := valueFor(f, foreign); ok {
			values = append(values, value)
		} else if f.Message() != nil && !f.IsMap() && !f.IsList() {
			for _, inner := range trespasses(f.Message(), own, foreign) {
				values = append(values, inner)
			}
		}
		for _, value := range values {
			alone, beside := widest(m, nil), widest(m, own)
			alone[string(f.Name())], beside[string(f.Name())] = value, value
			all = append(all, alone)
			if len(beside) > len(alone) && f.ContainingOneof() == nil {
				all = append(all, beside)
			}
		}
	}
	return all
}

func apiMethods() map[string]protoreflect.MethodDescriptor {
	byPath := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage("weir.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				byPath[fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name())] = service.Methods().Get(j)
			}
		}
		return true
	})
	return byPath
}

// callAsJSON returns all that a call sends within half a second, including its status. It claims another group in its metadata.
func callAsJSON(t *testing.T, cc *grpc.ClientConn, path string, m protoreflect.MethodDescriptor, body string) (text string) {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "weir-caller-groups", "zebra"), time.Second/2)
	defer cancel()
	req := dynamicpb.NewMessage(m.Input())
	require.NoError(t, protojson.Unmarshal([]byte(body), req), "%s %s", path, body)
	stream, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, path)
	require.NoError(t, err)
	_ = stream.SendMsg(req) // RecvMsg returns any error
	for {
		resp := dynamicpb.NewMessage(m.Output())
		if err := stream.RecvMsg(resp); err != nil {
			return text + protojson.Format(status.Convert(err).Proto())
		}
		text += protojson.Format(resp)
	}
}

func TestATeamNeitherChangesNorSeesAnotherGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		for _, group := range []string{"zebra", "lemur"} {
			c.startGroup(group)
			// A rejection gives the group a concern, and the follower something to tell the leader.
			_, err := weirv1.NewNodeSessionClient(c.conn(c.ca.Store("n.agent"), c.follower)).Register(t.Context(), registration(group, "x"))
			require.Error(t, err)
		}
		_, err := weirv1.NewNodeSessionClient(c.conn(c.ca.Store("zebra.worker"), c.leader)).Register(t.Context(), registration("lemur", "y"))
		require.Error(t, err, "the resulting concern of lemur must not name this certificate")
		c.must("group update zebra --spread-by zone --request-id by-admin")
		c.apply(&fsm.CreateChangefeed{Name: "taken", Source: "custom:zebra", Sink: "custom:zebra", SinkFenced: true, Tables: []fsm.TableSpec{{Name: "zebra"}}})
		time.Sleep(11 * time.Second) // history and renewals
		own, foreign, before := objectsOf(c.view(), "lemur"), objectsOf(c.view(), "zebra"), c.contents()
		groupsBefore := slices.Collect(c.view().Groups())

		rules, methods := map[protoreflect.Name]string{}, apiMethods()
		for rule, names := range teamRules {
			for name := range strings.FieldsSeq(names) {
				rules[protoreflect.Name(name)] = rule
			}
		}
		operator, reader := c.ca.Store("ann.group-operator:lemur,taken"), c.ca.Store("bob.group-reader:lemur,taken")
		forwarded, direct, post := c.conn(operator, c.follower), c.conn(reader, c.leader), c.browser(operator, c.leader)
		for _, path := range slices.Sorted(maps.Keys(methods)) {
			m := methods[path]
			rule := rules[m.Name()]
			require.NotEmpty(t, rule, "decide what %s does for a team: see api/server/teamaccess.go", path)
			requests := slices.Concat([]jsonObject{widest(m.Input(), nil)}, trespasses(m.Input(), own, foreign))
			for i, request := range requests {
				body, err := json.Marshal(request)
				require.NoError(t, err)
				responses := []string{callAsJSON(t, forwarded, path, m, string(body)), callAsJSON(t, direct, path, m, string(body))}
				if code, text := post(path, string(body)); code != http.StatusNotFound || rule != "is denied" { // nodes' methods have no route
					responses = append(responses, text)
				}
				for _, text := range responses {
					denied := denial.MatchString(text)
					switch {
					case rule == "is denied", rule == "denies foreign objects" && i > 0:
						assert.True(t, denied, "%s %s: %s", path, body, text)
					case rule == "lists its own" && i == 0:
						assert.True(t, !denied && strings.Contains(text, "lemur"), "%s %s: %s", path, body, text)
					}
					if !denied || !strings.Contains(string(body), "zebra") { // a denial quotes the request
						assert.NotContains(t, text, "zebra", "%s %s", path, body)
					}
				}
			}
		}
		require.Equal(t, before, c.contents())
		require.Equal(t, groupsBefore, slices.Collect(c.view().Groups()))
		code, _ := post("/weir.v1.History/ListSeries", `{"names": ["taken"]}`)
		require.Equal(t, http.StatusForbidden, code, "a changefeed is no group")
	})
}

func TestATeamRunsItsOwnGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("policy set balance_off=false --request-id deploy")
		c.startGroup("lemur")
		team, reader := c.rigOf(t, "ann.group-operator:lemur,new"), c.rigOf(t, "bob.group-reader:lemur")
		for _, line := range []string{
			"status", "group list", "group get lemur", "group shards lemur", "group explain lemur 0", "group history lemur 0", "events",
			"group owner lemur --key k", "node get lemur/w1", "cluster concerns", "group pause lemur --dry-run",
		} {
			reader.must(line)
		}
		watch := fmt.Sprintf("watch --after 2 --until %d", c.view().Meta().Index)
		for _, line := range []string{watch, "log list", "operator list --finished", "dispatcher list", "dispatcher owners", "events", "node list --groups"} {
			assert.Contains(t, reader.must(line).stdout, "lemur", line)
			assert.Contains(t, reader.must(line+" --group lemur").stdout, "lemur", line)
			assert.Contains(t, reader.run(line+" --group lemru").stderr, "PERMISSION_DENIED", line)
		}
		require.Contains(t, reader.run("group pause lemur").stderr, "PERMISSION_DENIED")
		for _, line := range []string{
			"group create new --named --protect", "group add new a b", "group drop new a", "group update new --spread-by zone",
			"group drain lemur w1 --wait", "group drain lemur w1 --cancel", "policy get", "node set lemur/w1 --weight 101",
		} {
			team.must(line)
		}
		require.Contains(t, team.run("group remove new").stderr, "GROUP_PROTECTED")
		team.must("group update new --no-protect")
		team.must("group remove new --request-id deploy")
		require.Contains(t, team.must("group remove new --request-id deploy").stderr, "already applied")

		c.must("policy set balance_off=true")
		time.Sleep(time.Second)
		api, err := team.connect(client.Config{Addresses: c.Addresses()})
		require.NoError(t, err)
		defer api.Close()
		ctx := t.Context()
		done := func(_ any, err error) {
			t.Helper()
			require.NoError(t, err)
			time.Sleep(2 * time.Second)
		}
		other := "w1"
		if strings.Contains(team.must("group owner lemur --shard 0").stdout, "lemur/w1") {
			other = "w2"
		}
		done(api.MoveShard(ctx, "lemur", "0", other))
		require.Contains(t, team.must("group owner lemur --shard 0").stdout, "lemur/"+other)
		assert.Regexp(t, `AdmitOperator request=".*" shard=lemur/0 `, c.auditLog())
		done(api.PauseGroup(ctx, "lemur"))
		require.Contains(t, team.must("group list").stdout, "paused")
		done(api.ResizeGroup(ctx, &weirv1.ResizeGroupRequest{Name: "lemur", Count: 4}))
		done(api.ResumeGroup(ctx, "lemur"))
		require.Contains(t, team.must("group get lemur").stdout, "4 running")
		done(api.RemoveGroup(ctx, "lemur"))
		require.Contains(t, team.must("status").stdout, "Group lemur does not exist, but has live workers.")

		c.must("tls revoke ann")
		time.Sleep(time.Second)
		require.Contains(t, team.run("group list").stderr, "TLS_CERT_REVOKED")
	})
}

func TestATeamCannotTakeAllShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("policy set max_dispatchers=48")
		c.startGroup("lemur")
		team := c.rigOf(t, "ann.group-operator:lemur,named,new")
		refused := func(line string) {
			t.Helper()
			result := team.run(line)
			require.Contains(t, result.stdout+result.stderr, "a quarter of max_dispatchers", line)
		}
		refused("group create new --shards 12 --request-id first")
		refused("group create new --shards 12 --dry-run")
		refused("group resize lemur --shards 16")
		team.must("group create named --named")

		api, err := team.connect(client.Config{Addresses: c.Addresses()})
		require.NoError(t, err)
		defer api.Close()
		ctx, groups := t.Context(), weirv1.NewGroupsClient(api)
		lemur, _ := c.view().Group("lemur")
		_, shard, _ := c.view().Shard(lemur, "0")
		_, err = groups.Reshard(ctx, &weirv1.ReshardRequest{Dispatchers: []uint64{uint64(shard.ID)}, Count: 12 * lemur.ShardCount()})
		require.Equal(t, "LIMIT_REACHED", client.Reason(err))
		for count, want := range map[uint32]string{16: "LIMIT_REACHED", 8: ""} {
			auto := &weirv1.AutoResize{MinCount: lemur.ShardCount(), MaxCount: count, SplitLoad: 1000}
			_, err = groups.ResizeGroup(ctx, &weirv1.ResizeGroupRequest{Name: "lemur", AutoResize: auto})
			require.Equal(t, want, client.Reason(err))
		}
		var racing sync.WaitGroup
		for i := range 20 {
			racing.Go(func() {
				_, err := groups.ChangeShards(ctx, &weirv1.ChangeShardsRequest{Group: "named", Add: []string{fmt.Sprint("s", i)}})
				assert.Contains(t, []string{"", "LIMIT_REACHED"}, client.Reason(err))
			})
		}
		racing.Wait()
		named, _ := c.view().Group("named")
		require.Len(t, slices.Collect(c.view().Tables(named.ID)), 12-8)

		c.rigOf(t, "bob.group-operator:zebra").must("group create zebra --shards 12")
		c.must("group add named a b")
		team.must("group add named a")
		team.must("group drop named a")
		refused("group add named c")
		c.must("policy set max_dispatchers=400")
		refused("group create new --shards 12 --request-id first")
		team.must("group create new --shards 12")
	})
}

func TestAWorkerSharesItsTeamsQuotaButNotItsAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("policy set max_dispatchers=48")
		team, worker := c.rigOf(t, "ann.group-operator:lemur,new"), c.rigOf(t, "new.worker:lemur,new")
		team.must("group create lemur --shards 8")
		require.Contains(t, worker.run("group create new --shards 5").stderr, "have an administrator")
		time.Sleep(5 * time.Second)
		require.Regexp(t, `Action required: Group new has workers that(?s:.*)make\s+13\s+shards`, team.run("status").stdout)
		worker.must("group create new --shards 4")
		for _, line := range []string{"group get lemur", "group shards lemur", "group pause lemur", "group pause new", "group list"} {
			require.Contains(t, worker.run(line).stderr, "PERMISSION_DENIED", line)
		}
		require.Contains(t, worker.run("group pause new").stderr, "weir tls issue operator NAME --group new")
		c.rigOf(t, "zebra.worker").must("group create zebra --shards 20")

		c.must("tls revoke new.worker")
		time.Sleep(time.Second)
		require.Contains(t, worker.run("group get new").stderr, "rotate the CA")
	})
}

func TestAMissingGroupIsExplainedByItsRejectedWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("policy set max_dispatchers=48")
		team, other := c.rigOf(t, "ann.group-operator:lemur"), c.rigOf(t, "bob.group-operator:zebra")
		plain, denied := team.run("group get lemur"), other.run("group get lemur")
		c.rigOf(t, "lemur.worker:lemur").run("group create lemur --shards 13")
		const explained = `(?s)LIMIT_REACHED.*13\s+shards.*raise\s+max_dispatchers`
		for _, caller := range []*rig{team, c.rig} {
			for _, line := range []string{"group get lemur", "group get lemur -o json", "group shards lemur"} {
				result := caller.run(line)
				assert.Equal(t, plain.code, result.code, line)
				assert.Regexp(t, `(?s)UNKNOWN_GROUP.*`+explained, result.stderr, line)
			}
			assert.Regexp(t, explained, caller.must("group list").stderr)
			assert.Regexp(t, `(?s)"groups": \[\].*"missing_groups".*`+explained, caller.must("group list -o json").stdout)
		}
		assert.Equal(t, denied.stderr, other.run("group get lemur").stderr)
		assert.NotContains(t, other.must("group list").stderr+other.must("group list -o json").stdout, "lemur")
		team.must("group create lemur --shards 2")
		assert.Empty(t, team.must("group list").stderr)
	})
}

func TestTheStatusShowsTheQuotasOfTeams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		c.must("policy set max_dispatchers=48")
		team := c.rigOf(t, "ann.group-operator:lemur,new")
		team.must("group create lemur --shards 3")
		c.must("group create new --shards 4")
		c.rigOf(t, "zebra.worker:zebra").must("group create zebra --shards 12")
		for _, caller := range []*rig{team, c.rigOf(t, "bob.group-reader:lemur,new")} {
			assert.Regexp(t, `lemur,new +7 of 12`, caller.must("status").stdout)
			var document map[string]json.RawMessage
			require.NoError(t, json.Unmarshal([]byte(caller.must("status -o json").stdout), &document))
			assert.JSONEq(t, `[{"groups": ["lemur", "new"], "used_shards": 7, "max_shards": 12}]`, string(document["team_quotas"]))
		}
		c.rigOf(t, "eve.group-reader:lemur,zebra").must("status") // a reader adds no shards, so it forms no team
		assert.Regexp(t, `QUOTA\nzebra +12 of 12\nlemur,new +7 of 12\n\n`, c.must("status").stdout)
	})
}

func TestAnEmptyGroupYieldsNoUnlimitedCertificate(t *testing.T) {
	dir := t.TempDir()
	run := func(args ...string) int {
		var out strings.Builder
		return Run(t.Context(), call.Env{Stdout: &out, Stderr: &out}, args)
	}
	require.Zero(t, run("tls", "ca", "--out", dir))
	for _, flags := range [][]string{{"--group", ""}, {"--group="}, {"--group", ","}, {"--group", "a.b"}} {
		require.NotZero(t, run(append([]string{"tls", "issue", "operator", "ann", "--ca", dir}, flags...)...), flags)
	}
	require.Zero(t, run("tls", "issue", "operator", "ann", "--ca", dir, "--group", "b,a", "--group", "c"))
	require.NotZero(t, run("tls", "issue", "operator", "ann", "--ca", dir, "--force"), "a renewal that forgets the groups")
	require.NoFileExists(t, filepath.Join(dir, "ann.operator.crt"))
	require.NotZero(t, run("tls", "issue", "operator", "bob", "--ca", dir, "--team", "a"))
	require.NotZero(t, run("tls", "issue", "worker", "a", "--ca", dir, "--team", ""))
	require.Zero(t, run("tls", "issue", "worker", "a", "--ca", dir, "--team", "b,a"))
	require.Zero(t, run("tls", "issue", "worker", "a", "--ca", dir, "--force"))
	require.EqualValues(t, "a,b", identity.Identity{Name: "a", Role: identity.Worker}.IssuedGroups(dir), "a renewal keeps the team")
	want := identity.Identity{Name: "ann", Role: identity.GroupOperator, Groups: "a,b,c"}
	store, err := identity.Open(want.FilesIn(dir), nil)
	require.NoError(t, err)
	defer store.Close()
	require.Equal(t, want, store.Expiries()[0].Of)
}

func TestAnAbsentServerRequiresActionOnlyAfterTheTimeOfARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		absent := slices.IndexFunc(c.Servers, func(s *cluster.Server) bool { return s != c.leader && s != c.follower })
		c.Servers[absent].Crash()
		time.Sleep(100 * time.Second)
		require.Regexp(t, `Warning: Server \S+ does not respond`, c.run("cluster concerns").stdout)
		time.Sleep(30 * time.Second)
		require.Regexp(t, `Action required: Server \S+ does not respond`, c.run("cluster concerns").stdout)
	})
}

func TestTheAuditLogHasChangesAndDenials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSharedCluster(t)
		team := c.rigOf(t, "ann.group-operator:lemur")
		team.must("group create lemur --shards 2 --request-id r1")
		team.must("group list")
		team.run("group get zebra")
		c.browser(c.ca.Store("eve.operator"), c.leader)("/weir.v1.Changefeeds/CreateChangefeed",
			`{"name": "app", "source": "postgres://u:hunter2@db/app", "sink": "mysql://u@db/app?password=hunter2"}`)
		log := c.auditLog()
		const created = `method=/weir.v1.Groups/CreateGroup request="name=lemur count=2" request_id=r1 result=OK index=\d+`
		for _, want := range []string{
			c.follower.ID + `\S+ call: caller=ann.group-operator.weir address=cli\S* ` + created,
			c.leader.ID + `\S+ call: caller=ann.group-operator.weir address=\S+ via=` + c.follower.ID + " " + created,
			`GetGroup request=name=zebra result=PERMISSION_DENIED`,
			`caller=eve.operator.weir address=\S+ method=\S+CreateChangefeed request="name=app source=\S+ sink=\S+" result=[A-Z_]{3,}`,
		} {
			assert.Regexp(t, want, log)
		}
		assert.NotRegexp(t, "hunter2|ListGroups", log)
	})
}
