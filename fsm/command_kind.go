package fsm

// CommandKind numbers the commands in the log. The numbers are part of the log format.
type CommandKind uint8

// The kinds of commands.
const (
	KindBeginTerm CommandKind = iota + 1
	KindBeginGeneration
	KindAnnounceServer
	KindSetFeatureLevel
	KindSetPolicy
	KindTick
	KindRegisterNode
	KindGoodbye
	KindFenceNode
	KindExpireNode
	KindCreateChangefeed
	KindPauseChangefeed
	KindResumeChangefeed
	KindRemoveChangefeed
	KindAddTables
	KindDropTables
	KindAdmitOperator
	KindCancelOperator
	KindReportPlacements
	KindUpdateChangefeed
	KindAdmitMany
	KindStartDrain
	KindClearDrain
	KindConfirmDrain
	KindReportBarrier
	KindDecideBarrier
	KindAdvanceCheckpoint
	KindReportExit
	KindUpdatePolicy
	KindJoinServer
	KindRemoveServer
	KindReserveChangefeed
	KindCommitChangefeed
	KindAdvanceCleanup
	KindAbandonChangefeed
	KindRecordVerdict
	KindReplaceSink
	KindScheduleVerification
	KindRecordComparison
	KindFinishVerification
	KindRevokeNames
	KindUnrevokeNames
	KindConfigureNode
	KindRemoveNode
	KindSetPlacement
	KindPinDispatcher
	KindCreateGroup
	KindChangeShards
	KindUpdateGroup
	KindPauseGroup
	KindResumeGroup
	KindRemoveGroup
	KindSetLagThreshold
	KindReconcileTables
	KindRecordStamps
	KindResizeGroup
	KindReshard
	KindHandOver
	KindRecordCursors
	KindRequestBarrier
	KindCancelBarrier

	kindLimit = iota + 1 // one past the last kind
)

// kindInfo is the name and constructor of a command kind.
type kindInfo struct {
	name       string
	newCommand func() Command
}

// info returns the kind's entry in the table of commands, or the zero kindInfo if this version does not know the kind.
func (k CommandKind) info() kindInfo {
	if k >= kindLimit {
		return kindInfo{}
	}
	return [kindLimit]kindInfo{
		KindBeginTerm:         {"begin-term", func() Command { return &BeginTerm{} }},
		KindBeginGeneration:   {"begin-generation", func() Command { return &BeginGeneration{} }},
		KindAnnounceServer:    {"announce-server", func() Command { return &AnnounceServer{} }},
		KindSetFeatureLevel:   {"set-feature-level", func() Command { return &SetFeatureLevel{} }},
		KindSetPolicy:         {"set-policy", func() Command { return &SetPolicy{} }},
		KindTick:              {"tick", func() Command { return &Tick{} }},
		KindRegisterNode:      {"register-node", func() Command { return &RegisterNode{} }},
		KindGoodbye:           {"goodbye", func() Command { return &Goodbye{} }},
		KindFenceNode:         {"fence-node", func() Command { return &FenceNode{} }},
		KindExpireNode:        {"expire-node", func() Command { return &ExpireNode{} }},
		KindCreateChangefeed:  {"create-changefeed", func() Command { return &CreateChangefeed{} }},
		KindPauseChangefeed:   {"pause-changefeed", func() Command { return &PauseChangefeed{} }},
		KindResumeChangefeed:  {"resume-changefeed", func() Command { return &ResumeChangefeed{} }},
		KindRemoveChangefeed:  {"remove-changefeed", func() Command { return &RemoveChangefeed{} }},
		KindAddTables:         {"add-tables", func() Command { return &AddTables{} }},
		KindDropTables:        {"drop-tables", func() Command { return &DropTables{} }},
		KindAdmitOperator:     {"admit-operator", func() Command { return &AdmitOperator{} }},
		KindCancelOperator:    {"cancel-operator", func() Command { return &CancelOperator{} }},
		KindReportPlacements:  {"report-placements", func() Command { return &ReportPlacements{} }},
		KindUpdateChangefeed:  {"update-changefeed", func() Command { return &UpdateChangefeed{} }},
		KindAdmitMany:         {"admit-many", func() Command { return &AdmitMany{} }},
		KindStartDrain:        {"start-drain", func() Command { return &StartDrain{} }},
		KindClearDrain:        {"clear-drain", func() Command { return &ClearDrain{} }},
		KindConfirmDrain:      {"confirm-drain", func() Command { return &ConfirmDrain{} }},
		KindReportBarrier:     {"report-barrier", func() Command { return &ReportBarrier{} }},
		KindDecideBarrier:     {"decide-barrier", func() Command { return &DecideBarrier{} }},
		KindAdvanceCheckpoint: {"advance-checkpoint", func() Command { return &AdvanceCheckpoint{} }},
		KindReportExit:        {"report-exit", func() Command { return &ReportExit{} }},
		KindUpdatePolicy:      {"update-policy", func() Command { return &UpdatePolicy{} }},
		KindJoinServer:        {"join-server", func() Command { return &JoinServer{} }},
		KindRemoveServer:      {"remove-server", func() Command { return &RemoveServer{} }},
		KindReserveChangefeed: {"reserve-changefeed", func() Command { return &ReserveChangefeed{} }},
		KindCommitChangefeed:  {"commit-changefeed", func() Command { return &CommitChangefeed{} }},
		KindAdvanceCleanup:    {"advance-cleanup", func() Command { return &AdvanceCleanup{} }},
		KindAbandonChangefeed: {"abandon-changefeed", func() Command { return &AbandonChangefeed{} }},
		KindRecordVerdict:     {"record-verdict", func() Command { return &RecordVerdict{} }},
		KindReplaceSink:       {"replace-sink", func() Command { return &ReplaceSink{} }},

		KindScheduleVerification: {"schedule-verification", func() Command { return &ScheduleVerification{} }},
		KindRecordComparison:     {"record-comparison", func() Command { return &RecordComparison{} }},
		KindFinishVerification:   {"finish-verification", func() Command { return &FinishVerification{} }},
		KindRevokeNames:          {"revoke-names", func() Command { return &RevokeNames{} }},
		KindUnrevokeNames:        {"unrevoke-names", func() Command { return &UnrevokeNames{} }},
		KindConfigureNode:        {"configure-node", func() Command { return &ConfigureNode{} }},
		KindRemoveNode:           {"remove-node", func() Command { return &RemoveNode{} }},
		KindSetPlacement:         {"set-placement", func() Command { return &SetPlacement{} }},
		KindPinDispatcher:        {"pin-dispatcher", func() Command { return &PinDispatcher{} }},
		KindCreateGroup:          {"create-group", func() Command { return &CreateGroup{} }},
		KindChangeShards:         {"change-shards", func() Command { return &ChangeShards{} }},
		KindUpdateGroup:          {"update-group", func() Command { return &UpdateGroup{} }},
		KindPauseGroup:           {"pause-group", func() Command { return &PauseGroup{} }},
		KindResumeGroup:          {"resume-group", func() Command { return &ResumeGroup{} }},
		KindRemoveGroup:          {"remove-group", func() Command { return &RemoveGroup{} }},
		KindSetLagThreshold:      {"set-lag-threshold", func() Command { return &SetLagThreshold{} }},
		KindReconcileTables:      {"reconcile-tables", func() Command { return &ReconcileTables{} }},
		KindRecordStamps:         {"record-stamps", func() Command { return &RecordStamps{} }},
		KindResizeGroup:          {"resize-group", func() Command { return &ResizeGroup{} }},
		KindReshard:              {"reshard", func() Command { return &Reshard{} }},
		KindHandOver:             {"hand-over", func() Command { return &HandOver{} }},
		KindRecordCursors:        {"record-cursors", func() Command { return &RecordCursors{} }},
		KindRequestBarrier:       {"request-barrier", func() Command { return &RequestBarrier{} }},
		KindCancelBarrier:        {"cancel-barrier", func() Command { return &CancelBarrier{} }},
	}[k]
}

// NewCommand returns an empty command to decode into. ok is false if this version does not know the kind.
func NewCommand(kind CommandKind) (cmd Command, ok bool) {
	if newCommand := kind.info().newCommand; newCommand != nil {
		return newCommand(), true
	}
	return nil, false
}

// String returns the command's name.
func (k CommandKind) String() string {
	if name := k.info().name; name != "" {
		return name
	}
	return enumName(nil, k)
}

// Kind implements [Command].
func (*BeginTerm) Kind() CommandKind { return KindBeginTerm }

// Kind implements [Command].
func (*BeginGeneration) Kind() CommandKind { return KindBeginGeneration }

// Kind implements [Command].
func (*AnnounceServer) Kind() CommandKind { return KindAnnounceServer }

// Kind implements [Command].
func (*SetFeatureLevel) Kind() CommandKind { return KindSetFeatureLevel }

// Kind implements [Command].
func (*SetPolicy) Kind() CommandKind { return KindSetPolicy }

// Kind implements [Command].
func (*Tick) Kind() CommandKind { return KindTick }

// Kind implements [Command].
func (*RegisterNode) Kind() CommandKind { return KindRegisterNode }

// Kind implements [Command].
func (*Goodbye) Kind() CommandKind { return KindGoodbye }

// Kind implements [Command].
func (*FenceNode) Kind() CommandKind { return KindFenceNode }

// Kind implements [Command].
func (*ExpireNode) Kind() CommandKind { return KindExpireNode }

// Kind implements [Command].
func (*CreateChangefeed) Kind() CommandKind { return KindCreateChangefeed }

// Kind implements [Command].
func (*PauseChangefeed) Kind() CommandKind { return KindPauseChangefeed }

// Kind implements [Command].
func (*ResumeChangefeed) Kind() CommandKind { return KindResumeChangefeed }

// Kind implements [Command].
func (*RemoveChangefeed) Kind() CommandKind { return KindRemoveChangefeed }

// Kind implements [Command].
func (*AddTables) Kind() CommandKind { return KindAddTables }

// Kind implements [Command].
func (*DropTables) Kind() CommandKind { return KindDropTables }

// Kind implements [Command].
func (*AdmitOperator) Kind() CommandKind { return KindAdmitOperator }

// Kind implements [Command].
func (*CancelOperator) Kind() CommandKind { return KindCancelOperator }

// Kind implements [Command].
func (*ReportPlacements) Kind() CommandKind { return KindReportPlacements }

// Kind implements [Command].
func (*UpdateChangefeed) Kind() CommandKind { return KindUpdateChangefeed }

// Kind implements [Command].
func (*AdmitMany) Kind() CommandKind { return KindAdmitMany }

// Kind implements [Command].
func (*StartDrain) Kind() CommandKind { return KindStartDrain }

// Kind implements [Command].
func (*ClearDrain) Kind() CommandKind { return KindClearDrain }

// Kind implements [Command].
func (*ConfirmDrain) Kind() CommandKind { return KindConfirmDrain }

// Kind implements [Command].
func (*ReportBarrier) Kind() CommandKind { return KindReportBarrier }

// Kind implements [Command].
func (*DecideBarrier) Kind() CommandKind { return KindDecideBarrier }

// Kind implements [Command].
func (*AdvanceCheckpoint) Kind() CommandKind { return KindAdvanceCheckpoint }

// Kind implements [Command].
func (*ReportExit) Kind() CommandKind { return KindReportExit }

// Kind implements [Command].
func (*UpdatePolicy) Kind() CommandKind { return KindUpdatePolicy }

// Kind implements [Command].
func (*JoinServer) Kind() CommandKind { return KindJoinServer }

// Kind implements [Command].
func (*RemoveServer) Kind() CommandKind { return KindRemoveServer }

// Kind implements [Command].
func (*ReserveChangefeed) Kind() CommandKind { return KindReserveChangefeed }

// Kind implements [Command].
func (*CommitChangefeed) Kind() CommandKind { return KindCommitChangefeed }

// Kind implements [Command].
func (*AdvanceCleanup) Kind() CommandKind { return KindAdvanceCleanup }

// Kind implements [Command].
func (*AbandonChangefeed) Kind() CommandKind { return KindAbandonChangefeed }

// Kind implements [Command].
func (*RecordVerdict) Kind() CommandKind { return KindRecordVerdict }

// Kind implements [Command].
func (*ReplaceSink) Kind() CommandKind { return KindReplaceSink }
