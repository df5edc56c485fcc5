package logcodec_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// Every golden file in this package holds what a release has written, so no flag rewrites one.

// fill sets every field of v to a value derived from n. It leaves out the fields that later levels append to released commands.
func fill(v reflect.Value, n *uint64) {
	switch v.Interface().(type) {
	case fsm.Scope, fsm.PlacementRules, fsm.NodeSettings, fsm.SchedulingPolicy, []fsm.TableTrace, fsm.Notes, fsm.CheckpointInterval:
		return
	}
	*n++
	switch v.Kind() {
	case reflect.Struct:
		for declared, field := range v.Fields() {
			if v.Type() == reflect.TypeFor[fsm.RegisterNode]() && declared.Name == "Group" || declared.Name == "Recopy" || declared.Name == "Protected" ||
				declared.Name == "Park" || declared.Name == "Barriers" || declared.Name == "Checkpoints" || declared.Name == "CheckpointEveryMS" ||
				v.Type() == reflect.TypeFor[fsm.BarrierReport]() && (declared.Name == "Name" || declared.Name == "Values" || declared.Name == "ServerRuns") ||
				declared.Name == "WarmUpMS" || declared.Name == "Resizable" || declared.Name == "Receipts" || declared.Name == "FailsafeMS" {
				continue
			}
			fill(field, n)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		for i := range v.Len() {
			fill(v.Index(i), n)
		}
	case reflect.String:
		v.SetString(fmt.Sprintf("s%d", *n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Uint8:
		v.SetUint(*n%3 + 1)
	case reflect.Uint32, reflect.Uint64:
		v.SetUint(*n * 1000)
	case reflect.Int64:
		v.SetInt(-int64(*n))
	default:
		panic("no filler for " + v.Kind().String())
	}
}

// digestOf keeps a failing comparison of long texts short.
func digestOf(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// everyCommand returns the commands of feature levels 1 to 3.
func everyCommand() []fsm.Command {
	var all, extended []fsm.Command
	for kind := fsm.KindBeginTerm; kind <= fsm.KindRecordVerdict; kind++ {
		cmd, _ := fsm.NewCommand(kind)
		n := uint64(kind) * 100
		fill(reflect.ValueOf(cmd).Elem(), &n)
		if level, ok := cmd.(*fsm.SetFeatureLevel); ok {
			level.Level = 1
		}
		if exit, ok := cmd.(*fsm.ReportExit); ok {
			exit.Shard, exit.Cause = "", "" // level 6 appends them
		}
		if set, ok := cmd.(*fsm.SetPolicy); ok { // with and without the trailing fields of level 3
			extended = append(extended, &fsm.SetPolicy{Policy: set.Policy})
			set.Policy.Spans = fsm.SpanPolicy{}
		}
		all = append(all, cmd)
	}
	return append(all, extended...)
}

func proposalOf(cmd fsm.Command) fsm.Proposal {
	return fsm.Proposal{
		Term: 3, Level: 1, Request: "request-1", RequestTimeMS: 77, WallMS: 1_700_000_000_000, By: "golden", Command: cmd,
	}
}

func TestTheEvidenceOfAnExitIsEncoded(t *testing.T) {
	for _, exit := range []*fsm.ReportExit{{Node: "g/w", Shard: "7"}, {Node: "g/w", Cause: "panic"}} {
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{proposalOf(exit)})
		require.NoError(t, err)
		e, err := logcodec.DecodeEntry(9, 3, raw)
		require.NoError(t, err)
		require.Equal(t, exit, e.Proposals[0].Command)
	}
}

func TestTheNotesOfAReportAreEncoded(t *testing.T) {
	reports := &fsm.ReportPlacements{Node: "g/w", Reports: []fsm.PlacementReport{{Reason: "A"}, {Reason: "B", Notes: "0a=1.0.7"}}}
	raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{proposalOf(reports)})
	require.NoError(t, err)
	e, err := logcodec.DecodeEntry(9, 3, raw)
	require.NoError(t, err)
	require.Equal(t, reports, e.Proposals[0].Command)
}

// Pins the encoding of every command.
func TestGoldenEntries(t *testing.T) {
	file := filepath.Join("testdata", "v2", "entries.txt")
	var out strings.Builder
	for _, cmd := range everyCommand() {
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{proposalOf(cmd)})
		require.NoError(t, err)
		fmt.Fprintf(&out, "%s %s\n", cmd.Kind(), hex.EncodeToString(raw))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, digestOf(string(want)), digestOf(out.String()),
		"the entries differ from their golden file: the format may only grow with a new version")
	lines := strings.Split(strings.TrimSpace(string(want)), "\n")
	for i, cmd := range everyCommand() {
		_, text, _ := strings.Cut(lines[i], " ")
		raw, err := hex.DecodeString(text)
		require.NoError(t, err)
		e, err := logcodec.DecodeEntry(9, 3, raw)
		require.NoError(t, err)
		require.Equal(t, fsm.Entry{Index: 9, Term: 3, Proposals: []fsm.Proposal{proposalOf(cmd)}}, e)
	}
}

// Pins the encoding of the commands that level 4 adds, as release 0.3.0 writes them.
func TestGoldenEntriesOfLevel4(t *testing.T) {
	var got []string
	for kind := fsm.KindReplaceSink; kind <= fsm.KindSetLagThreshold; kind++ {
		cmd, _ := fsm.NewCommand(kind)
		n := uint64(kind) * 100
		fill(reflect.ValueOf(cmd).Elem(), &n)
		for _, later := range []string{"MaxPerWorker", "Tolerance", "SeenIndex", "Failed", "ClearAction"} { // added by levels 5, 8 and 9
			if field := reflect.ValueOf(cmd).Elem().FieldByName(later); field.IsValid() && (later != "Failed" || kind == fsm.KindResumeGroup) {
				field.SetZero()
			}
		}
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{{Term: 3, Level: fsm.Level4, Command: cmd}})
		require.NoError(t, err)
		got = append(got, kind.String()+" "+hex.EncodeToString(raw))
	}
	scope := fsm.Scope{Include: "a.*\x00b.c", Exclude: "a.x*"}
	rules := fsm.PlacementRules{Require: "a=b", SpreadBy: "c"}
	for _, cmd := range []fsm.Command{
		&fsm.CreateChangefeed{Name: "f", Scope: scope},
		&fsm.AddTables{Changefeed: "f", Scope: scope},
		&fsm.CreateChangefeed{Name: "f", Placement: rules},
		&fsm.SetPlacement{Changefeed: "f", Rules: rules},
		&fsm.ResumeChangefeed{Name: "f", From: fsm.Position{TS: 9}, Recopy: true},
		&fsm.RegisterNode{Node: "n", Declared: fsm.NodeSettings{Labels: "a=b", Weight: 7}},
		&fsm.RegisterNode{Node: "n", Group: "g"},
		&fsm.SetPolicy{Policy: fsm.Policy{Scheduling: fsm.SchedulingPolicy{BalanceOff: true, MovesPerMinute: 2, PackRate: 3}}},
	} {
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{{Term: 3, Level: fsm.Level4, Command: cmd}})
		require.NoError(t, err)
		got = append(got, cmd.Kind().String()+" "+hex.EncodeToString(raw))
	}
	require.Equal(t, []string{
		"replace-sink 020125230304000000000000057333373033057333373034019099e201057333373037e0a8e201",
		"schedule-verification 020126120304000000000000057333383032f88ee801",
		"record-comparison 0201270f0304000000000000fb3c0180a4ee01",
		"finish-verification 020128100304000000000000d0a1f401b8a9f401",
		"revoke-names 02012921030400000000000002057334313033057334313034057334313035057334313036",
		"unrevoke-names 02012a1b030400000000000002057334323033057334323034057334323035",
		"configure-node 02012b25030400000000000005733433303205733433303302057334333035057334333036b8f08602",
		"remove-node 02012c0e0304000000000000057334343032",
		"set-placement 02012d1003040000000000000573343530320000",
		"pin-dispatcher 02012e12030400000000000090f19802057334363033",
		"create-group 02012f21030400000000000005733437303298869f02020573343730350573343730360000",
		"change-shards 0201302803040000000000000573343830320205733438303405733438303502057334383037057334383038",
		"update-group 0201311003040000000000000573343930320000",
		"pause-group 0201320e0304000000000000057335303032",
		"resume-group 0201331b030400000000000005733531303202057335313034057335313035",
		"remove-group 0201340e0304000000000000057335323032",
		"set-lag-threshold 020135120304000000000000057335333032d8d5c302",
		"create-changefeed 02010b1f03040000000000000166000000000000000007612e2a00622e6304612e782a",
		"add-tables 02010f1a0304000000000000016600000007612e2a00622e6304612e782a",
		"create-changefeed 02010b1a030400000000000001660000000000000000000003613d620163",
		"set-placement 02012d100304000000000000016603613d620163",
		"resume-changefeed 02010d0f030400000000000001660009000001",
		"register-node 020107180304000000000000016e00000000000000000003613d6207",
		"register-node 020107170304000000000000016e00000000000000000000000167",
		"set-policy 02010521030400000000000000000000000000000000000000000000000000000001000203",
	}, got)
}

// goldenState contains every kind of row.
func goldenState(t *testing.T) *fsm.State {
	t.Helper()
	s := fsm.New()
	index := uint64(0)
	do := func(cmd fsm.Command) fsm.Verdict {
		index++
		p := fsm.Proposal{Term: 1, Request: fsm.RequestID(fmt.Sprintf("r%d", index)), By: "golden", Command: cmd}
		v := s.Apply(fsm.Entry{Index: index, Term: 1, Proposals: []fsm.Proposal{p}})[0]
		require.Equal(t, fsm.Accepted, v.Reason, v.Sentence())
		return v
	}
	do(&fsm.BeginTerm{Server: "s1"})
	do(&fsm.BeginGeneration{Generation: 5, Cluster: "golden", Why: fsm.GenerationBootstrap})
	do(&fsm.AnnounceServer{Server: "s1", Address: "127.0.0.1:1", HighestLevel: 1})
	register := &fsm.RegisterNode{Node: "n1", LeaseMS: 2000, ClockClass: 1, Protocol: 1, BootID: "b", LockDevice: 1, LockInode: 2}
	inc := do(register).Facts.Incarnation
	do(&fsm.CreateChangefeed{
		Name: "shop", Source: "wal2json:/log", Sink: "sqlite:/db", SinkFenced: true, Start: fsm.At(10),
		Tables: []fsm.TableSpec{{Schema: "public", Name: "a", SplitKeys: []string{"\x20k", "\x20m"}}, {Name: "b"}},
	})
	add := do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 1, To: "n1"}).Facts
	do(&fsm.ReportPlacements{Node: "n1", Incarnation: inc, Reports: []fsm.PlacementReport{{
		Dispatcher: 1, Epoch: add.Epoch, What: fsm.ReportRunning,
	}}})
	do(&fsm.AdmitOperator{Op: fsm.OpRemove, Dispatcher: 1})
	add = do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 2, To: "n1"}).Facts
	do(&fsm.ReportPlacements{Node: "n1", Incarnation: inc, Reports: []fsm.PlacementReport{{
		Dispatcher: 2, Epoch: add.Epoch, HasPosition: true, Position: fsm.At(11),
		What: fsm.ReportStartFailed, Reason: "SINK_ERROR", Detail: "disk full",
	}}})
	trigger := do(&fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: 5, To: "n1"}).Facts
	do(&fsm.ReportPlacements{Node: "n1", Incarnation: inc, Reports: []fsm.PlacementReport{{
		Dispatcher: 5, Epoch: trigger.Epoch, What: fsm.ReportRunning,
	}}})
	report := func(what fsm.BarrierReportKind, permission uint64, at, earlier fsm.Position, spec fsm.BarrierSpec) {
		v := do(&fsm.ReportBarrier{Node: "n1", Incarnation: inc, Reports: []fsm.BarrierReport{{
			Key:  fsm.BarrierKey{Changefeed: 1, Run: 1, At: at},
			What: what, Pairs: []fsm.Pair{{Dispatcher: 5, Epoch: trigger.Epoch}}, Permission: permission, Earlier: earlier, Spec: spec,
		}}})
		require.Equal(t, []fsm.Reason{fsm.ReportCounted}, v.Reports)
	}
	first, second := fsm.Position{TS: 12, Stage: fsm.StageDDL}, fsm.Position{TS: 20, Stage: fsm.StageDDL}
	create := fsm.BarrierSpec{
		Influence: fsm.InfluenceTables, Add: []fsm.TableSpec{{Schema: "public", Name: "c", SplitKeys: []string{"\x20k"}}},
		Statement: "CREATE TABLE c (k int)",
	}
	report(fsm.BarrierReportWaiting, 0, first, fsm.At(10), create)
	report(fsm.BarrierReportWritten, 1, first, fsm.Position{}, fsm.BarrierSpec{})
	b := fsm.TableRef{Name: "b"}
	report(fsm.BarrierReportWaiting, 0, second, first, fsm.BarrierSpec{
		Influence: fsm.InfluenceTables, Tables: []fsm.TableRef{b}, Rename: []fsm.TableRename{{From: b, To: fsm.TableRef{Name: "d"}}},
		Statement: "ALTER TABLE b RENAME TO d",
	})
	return s
}

// Pins the encoding of a snapshot, including the state hash.
func TestGoldenSnapshot(t *testing.T) {
	file := filepath.Join("testdata", "v2", "snapshot.hex")
	s := goldenState(t)
	there := map[fsm.Section]bool{}
	for section := range s.View().Rows() {
		there[section] = true
	}
	require.Len(t, there, int(fsm.SectionBarrierRecords), "every kind of row")
	var raw bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&raw, s.View()))
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, digestOf(string(want)), digestOf(hex.Dump(raw.Bytes())),
		"the snapshot differs from its golden file: the format may only grow with a new version")
	back, err := logcodec.ReadSnapshot(bytes.NewReader(raw.Bytes()))
	require.NoError(t, err)
	require.Equal(t, s.Hash(), back.Hash())
	require.Equal(t, s.Meta(), back.Meta())
	h, err := logcodec.ReadHeader(bytes.NewReader(raw.Bytes()))
	require.NoError(t, err)
	require.Equal(t, logcodec.Header{Cluster: "golden", Index: 15, Term: 1, Level: 1, Dispatchers: 7}, h)
}

// Corrupts, and truncates at, every byte.
func TestADamagedSnapshotIsRejected(t *testing.T) {
	var raw bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&raw, goldenState(t).View()))
	for i := range raw.Len() {
		flipped := bytes.Clone(raw.Bytes())
		flipped[i] ^= 0x41
		_, err := logcodec.ReadSnapshot(bytes.NewReader(flipped))
		require.ErrorIs(t, err, logcodec.ErrSnapshot, "byte %d changed", i)
		_, err = logcodec.ReadSnapshot(bytes.NewReader(raw.Bytes()[:i]))
		require.ErrorIs(t, err, logcodec.ErrSnapshot, "cut at byte %d", i)
	}
	_, err := logcodec.ReadSnapshot(bytes.NewReader(append(bytes.Clone(raw.Bytes()), 0)))
	require.ErrorIs(t, err, logcodec.ErrSnapshot, "a byte after the end")
}

// The rows of a newer feature level may have meanings that this version does not know.
func TestSnapshotOfANewerLevelIsRejected(t *testing.T) {
	s := goldenState(t)
	last := s.Meta().Index
	verdicts := s.Apply(fsm.Entry{Index: last + 1, Term: 1, Proposals: []fsm.Proposal{
		{Term: 1, Command: &fsm.AnnounceServer{Server: "s1", Address: "127.0.0.1:1", HighestLevel: fsm.HighestLevel + 1}},
		{Term: 1, Command: &fsm.SetFeatureLevel{Level: fsm.HighestLevel + 1}},
	}})
	require.True(t, verdicts[1].OK())
	var raw bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&raw, s.View()))
	_, err := logcodec.ReadSnapshot(&raw)
	require.ErrorIs(t, err, logcodec.ErrSnapshot)
	require.ErrorContains(t, err, "run a newer version")
}

// The unknown command follows known ones.
func TestHazard_AnEntryIsReadCompletelyBeforeAnythingIsApplied(t *testing.T) {
	first, second := proposalOf(&fsm.BeginTerm{Server: "a"}), proposalOf(&fsm.Tick{})
	alone, err := logcodec.AppendEntry(nil, []fsm.Proposal{first})
	require.NoError(t, err)
	raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{first, second})
	require.NoError(t, err)
	require.Equal(t, byte(fsm.KindTick), raw[len(alone)])
	raw[len(alone)] = 200
	e, err := logcodec.DecodeEntry(12, 3, raw)
	var unknown *logcodec.UnknownCommandError
	require.ErrorAs(t, err, &unknown)
	require.ErrorIs(t, err, logcodec.ErrEntry)
	require.Equal(t, logcodec.UnknownCommandError{Kind: 200, Index: 12, Position: 1}, *unknown)
	require.Less(t, len(e.Proposals), 2)
}

func TestEntriesOfOtherVersionsAreRejected(t *testing.T) {
	raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{proposalOf(&fsm.Tick{})})
	require.NoError(t, err)
	for version, want := range map[byte]string{
		1: "log entry cannot be decoded: entry 7 was written by a pre-release build (format version 1), which is not supported: " +
			"start with an empty data directory",
		3: "log entry cannot be decoded: entry 7 has format version 3, this version reads 2: run a newer version",
	} {
		other := bytes.Clone(raw)
		other[0] = version
		_, err = logcodec.DecodeEntry(7, 1, other)
		require.ErrorIs(t, err, logcodec.ErrEntry)
		require.EqualError(t, err, want)
	}
	_, err = logcodec.DecodeEntry(1, 1, append(raw, 0))
	require.ErrorIs(t, err, logcodec.ErrEntry)
	_, err = logcodec.AppendEntry(nil, nil)
	require.Error(t, err)
}

func TestSnapshotsOfOtherVersionsAreRejected(t *testing.T) {
	var raw bytes.Buffer
	require.NoError(t, logcodec.WriteSnapshot(&raw, fsm.New().View()))
	at := len("WEIRSNAP")
	require.Equal(t, byte(logcodec.SnapshotVersion), raw.Bytes()[at])
	for version, want := range map[byte]string{
		1: "it was written by a pre-release build (format version 1), which is not supported: start with an empty data directory",
		3: "it has format version 3, this version reads 2: run a newer version",
	} {
		other := bytes.Clone(raw.Bytes())
		other[at] = version
		_, err := logcodec.ReadSnapshot(bytes.NewReader(other))
		require.ErrorIs(t, err, logcodec.ErrSnapshot)
		require.ErrorContains(t, err, want)
		_, err = logcodec.ReadHeader(bytes.NewReader(other))
		require.ErrorContains(t, err, want)
	}
}

// FuzzDecodeEntry: whatever decodes encodes back to the same bytes, and nothing panics.
func FuzzDecodeEntry(f *testing.F) {
	for _, cmd := range everyCommand() {
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{proposalOf(cmd), proposalOf(&fsm.Tick{})})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		e, err := logcodec.DecodeEntry(1, 1, raw)
		if err != nil {
			require.ErrorIs(t, err, logcodec.ErrEntry)
			return
		}
		again, err := logcodec.AppendEntry(nil, e.Proposals)
		require.NoError(t, err)
		require.Equal(t, raw, again)
		fsm.New().Apply(e)
	})
}

// FuzzReadSnapshot: nothing panics or allocates without limit.
func FuzzReadSnapshot(f *testing.F) {
	var raw bytes.Buffer
	if err := logcodec.WriteSnapshot(&raw, fsm.New().View()); err != nil {
		f.Fatal(err)
	}
	f.Add(raw.Bytes())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if _, err := logcodec.ReadSnapshot(bytes.NewReader(raw)); err != nil {
			require.ErrorIs(t, err, logcodec.ErrSnapshot)
		}
	})
}
