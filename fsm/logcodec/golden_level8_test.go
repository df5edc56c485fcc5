package logcodec_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/fsm/logcodec"
)

// The bytes in this file are those of release 0.7.0. A mismatch means that stored logs or snapshots would be read differently.

// Pins the encoding of the commands and fields that level 8 adds for the barriers of groups.
func TestGoldenEntriesOfGroupBarriers(t *testing.T) {
	key, pairs := fsm.BarrierKey{Changefeed: 1, Run: 2, At: fsm.Position{TS: 3, Stage: fsm.StageDDL}}, []fsm.Pair{{Dispatcher: 4, Epoch: 5}}
	var got []string
	for _, cmd := range []fsm.Command{
		&fsm.RequestBarrier{Group: "g", Name: "b", TimeoutMS: 7},
		&fsm.CancelBarrier{Group: "g", Name: "b", Force: true},
		&fsm.RegisterNode{Node: "g/w", Group: "g", Barriers: fsm.BarriersAct},
		&fsm.ReportBarrier{Node: "g/w", Incarnation: 6, Reports: []fsm.BarrierReport{
			{What: fsm.BarrierReportFound, Pairs: pairs, Name: "b"},
			{Key: key, What: fsm.BarrierReportWaiting, Pairs: pairs, Values: []string{"v"}},
		}},
	} {
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{{Term: 3, Level: fsm.Level8, Command: cmd}})
		require.NoError(t, err)
		e, err := logcodec.DecodeEntry(9, 3, raw)
		require.NoError(t, err)
		require.Equal(t, cmd, e.Proposals[0].Command)
		got = append(got, cmd.Kind().String()+" "+hex.EncodeToString(raw))
	}
	require.Equal(t, []string{
		"request-barrier 02013c0d03080000000000000167016207",
		"cancel-barrier 02013d0d03080000000000000167016201",
		"register-node 0201071e030800000000000003672f77000000000000000000000001670000000002",
		"report-barrier 02011943030800000000000003672f77060200000000060104050000000000000000000000000000" +
			"01020302010104050000000000000000000000000000000001620000010176",
	}, got)
}

// Pins the rows of a barrier that has completed, of one that is being canceled during its action, and of their arrivals.
func TestGoldenRowsOfGroupBarriers(t *testing.T) {
	l := &levelLog{t: t, level: fsm.Level8, state: goldenState(t)}
	l.apply(fsm.Level1, &fsm.AnnounceServer{Server: "s1", Address: "127.0.0.1:1", HighestLevel: fsm.Level8})
	l.apply(fsm.Level1, &fsm.SetFeatureLevel{Level: fsm.Level8})
	l.apply(fsm.Level4, &fsm.CreateGroup{Name: "g", Count: 1})
	worker := l.apply(fsm.Level8, &fsm.RegisterNode{Node: "g/w", Group: "g", LeaseMS: 2000, ClockClass: 1, Protocol: 1, Barriers: fsm.BarriersAct})
	group, _ := l.state.Group("g")
	_, row, _ := l.state.Shard(group, "0")
	pair := fsm.Pair{Dispatcher: row.ID, Epoch: l.apply(fsm.Level1, &fsm.AdmitOperator{Op: fsm.OpAdd, Dispatcher: row.ID, To: "g/w"}).Epoch}
	l.apply(fsm.Level1, &fsm.ReportPlacements{Node: "g/w", Incarnation: worker.Incarnation, Reports: []fsm.PlacementReport{{
		Dispatcher: row.ID, Epoch: pair.Epoch, What: fsm.ReportRunning,
	}}})
	report := func(r fsm.BarrierReport) {
		r.Pairs = []fsm.Pair{pair}
		l.apply(fsm.Level1, &fsm.Tick{ElapsedMS: 100})
		l.apply(fsm.Level8, &fsm.ReportBarrier{Node: "g/w", Incarnation: worker.Incarnation, Reports: []fsm.BarrierReport{r}})
	}
	report(fsm.BarrierReport{What: fsm.BarrierReportFound, Name: "first"})
	report(fsm.BarrierReport{Key: group.BarrierKey(1), What: fsm.BarrierReportWaiting, Values: []string{"10"}})
	report(fsm.BarrierReport{Key: group.BarrierKey(1), What: fsm.BarrierReportWritten, Permission: 1})
	l.apply(fsm.Level8, &fsm.RequestBarrier{Group: "g", Name: "second"})
	report(fsm.BarrierReport{Key: group.BarrierKey(2), What: fsm.BarrierReportWaiting, Values: []string{"20"}})
	l.apply(fsm.Level8, &fsm.CancelBarrier{Group: "g", Name: "second", Force: true})

	var got []string
	for section, raw := range l.state.View().Rows() {
		ofGroup := bytes.Contains(raw, []byte("first")) || bytes.Contains(raw, []byte("second"))
		if section == fsm.SectionArrivals || ofGroup && slices.Contains([]fsm.Section{fsm.SectionBarriers, fsm.SectionBarrierRecords}, section) {
			got = append(got, section.String()+" "+hex.EncodeToString(raw))
		}
	}
	require.Equal(t, []string{
		"barriers 020202020300000000000000020000010889808080800a82808080800a00001c1e0000c80100a8a91200" +
			"196974207761732063616e63656c656420627920676f6c64656e0000067365636f6e6406676f6c64656e1eac02000101",
		"barrier-records 020201020300000000000000050100010889808080800a82808080800a000017191b1b0008e0a7120000000005666972737406676f6c64656e1964c8010100",
		"arrivals 020201020889808080800a013001023130",
		"arrivals 020202020889808080800a013001023230",
	}, got)
}

// Pins the encoding of the fields that level 8 adds to the older commands of groups, and to a group's row.
func TestGoldenFieldsOfParkingAndTolerance(t *testing.T) {
	tolerance := fsm.Tolerance{Set: true, Shards: 5}
	var got []string
	for _, cmd := range []fsm.Command{
		&fsm.CreateGroup{Name: "g", Count: 1, Tolerance: tolerance},
		&fsm.UpdateGroup{Name: "g", Tolerance: fsm.Tolerance{Set: true}},
		&fsm.ChangeShards{Group: "g", Remove: []string{"a"}, SeenIndex: 7},
		&fsm.PauseGroup{Name: "g", SeenIndex: 7},
		&fsm.ResumeGroup{Name: "g", Failed: true, SeenIndex: 7},
	} {
		raw, err := logcodec.AppendEntry(nil, []fsm.Proposal{{Term: 3, Level: fsm.Level8, Command: cmd}})
		require.NoError(t, err)
		e, err := logcodec.DecodeEntry(9, 3, raw)
		require.NoError(t, err)
		require.Equal(t, cmd, e.Proposals[0].Command)
		got = append(got, cmd.Kind().String()+" "+hex.EncodeToString(raw))
	}
	l := &levelLog{t: t, level: fsm.Level8, state: goldenState(t)}
	l.apply(fsm.Level1, &fsm.AnnounceServer{Server: "s1", Address: "127.0.0.1:1", HighestLevel: fsm.Level8})
	l.apply(fsm.Level1, &fsm.SetFeatureLevel{Level: fsm.Level8})
	l.apply(fsm.Level8, &fsm.CreateGroup{Name: "tolerant", Tolerance: tolerance})
	for section, raw := range l.state.View().Rows() {
		if section == fsm.SectionChangefeeds && bytes.Contains(raw, []byte("tolerant")) {
			got = append(got, section.String()+" "+hex.EncodeToString(raw))
		}
	}
	require.Equal(t, []string{
		"create-group 02012f12030800000000000001670100000000000105",
		"update-group 0201311003080000000000000167000000000100",
		"change-shards 0201301003080000000000000167000101610007",
		"pause-group 0201320b0308000000000000016707",
		"resume-group 0201330d03080000000000000167000107",
		"changefeeds 0208746f6c6572616e7401000001000000021200000000000000000000001206676f6c64656e" +
			"0000000000000000000000000000000200000000000000000000000000000000000000000000000000000105",
	}, got)
}

// Pins the encoding of a shard's notes, in its final report and in its row.
func TestGoldenNotes(t *testing.T) {
	l := &levelLog{t: t, level: fsm.Level8, state: goldenState(t)}
	l.apply(fsm.Level1, &fsm.AnnounceServer{Server: "s1", Address: "127.0.0.1:1", HighestLevel: fsm.Level8})
	l.apply(fsm.Level1, &fsm.SetFeatureLevel{Level: fsm.Level8})
	l.apply(fsm.Level4, &fsm.CreateGroup{Name: "g", Count: 1})
	l.reportShard("g", "0", l.joinResizable("g", "w1", 0), fsm.PlacementReport{What: fsm.ReportStopped, Reason: "HANDLER_FAILED", Notes: "0a=1.0.7"})
	entry, err := logcodec.AppendEntry(nil, l.entries[len(l.entries)-1].Proposals)
	require.NoError(t, err)
	got := []string{hex.EncodeToString(entry)}
	for section, raw := range l.state.View().Rows() {
		if bytes.Contains(raw, []byte("0a=1.0.7")) {
			got = append(got, section.String()+" "+hex.EncodeToString(raw))
		}
	}
	require.Equal(t, []string{
		"020113450101037232310080a0abfef96206676f6c64656e04672f773182808080800a010889808080800a00000002000e48414e444c45525f4641494c4544000830613d312e302e37",
		"tables 0a0200013000001200000000000000000000000000000000000000000000000000000830613d312e302e37",
	}, got)
}
