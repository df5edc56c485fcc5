package fsm

import "strconv"

// enumName returns the name of an enum value, or "unknown(N)".
func enumName[T ~uint8](words []string, v T) string {
	if int(v) < len(words) && words[v] != "" {
		return words[v]
	}
	return "unknown(" + strconv.Itoa(int(v)) + ")"
}

// String returns the kind's name.
func (k OperatorKind) String() string {
	return enumName([]string{OpAdd: "add", OpMove: "move", OpRemove: "remove", OpStop: "stop", OpSplit: "split", OpMerge: "merge"}, k)
}

// String returns the result's name.
func (r OpResult) String() string {
	return enumName([]string{0: "running", OpDone: "done", OpFailed: "failed", OpCanceled: "canceled", OpReplaced: "replaced"}, r)
}

// String returns the phase's name.
func (p Phase) String() string {
	return enumName([]string{Absent: "absent", Starting: "starting", Running: "running", Stopping: "stopping"}, p)
}

// String returns the status's name.
func (n NodeStatus) String() string {
	return enumName([]string{
		NodeStatusLive: "live", NodeStatusFenced: "fenced", NodeStatusExpired: "expired", NodeStatusGone: "gone",
		NodeStatusExited: "exited",
	}, n)
}

// String returns the status's name.
func (c ChangefeedStatus) String() string {
	return enumName([]string{
		ChangefeedRunning: "running", ChangefeedIsPaused: "paused", ChangefeedIsRemoving: "removing", ChangefeedIsFailed: "failed",
		ChangefeedIsCreating: "creating",
	}, c)
}

// String returns the report's name.
func (k ReportKind) String() string {
	return enumName([]string{ReportRunning: "running", ReportStopped: "stopped", ReportStartFailed: "start-failed", ReportWarm: "warm"}, k)
}

// reason returns the default reason code for a report that has none.
func (k ReportKind) reason() string {
	if k == ReportStartFailed {
		return "START_FAILED"
	}
	return "STOPPED"
}

// String returns the order's name.
func (k OrderKind) String() string {
	return enumName([]string{OrderStart: "start", OrderStop: "stop", OrderWarmUp: "warm-up"}, k)
}

// String returns the reason's name.
func (w GenerationWhy) String() string {
	return enumName([]string{GenerationBootstrap: "bootstrap", GenerationRestore: "restore", GenerationRecover: "recover"}, w)
}

// String returns the influence's name.
func (i Influence) String() string {
	return enumName([]string{InfluenceTables: "tables", InfluenceSchema: "schema", InfluenceAll: "all"}, i)
}

// String returns the report's name.
func (b BarrierReportKind) String() string {
	return enumName([]string{
		BarrierReportWaiting: "waiting", BarrierReportWritten: "written", BarrierReportPassed: "passed",
		BarrierReportNotBegun: "not-begun", BarrierReportUnknown: "unknown", BarrierReportFound: "found",
		BarrierReportAlreadyCommitted: "already-committed", BarrierReportStoreRestarted: "store-restarted",
	}, b)
}

// String returns the status's name.
func (b BarrierStatus) String() string {
	return enumName([]string{
		BarrierCollecting: "collecting", BarrierInWriting: "writing", BarrierPassing: "passing",
		BarrierUndecided: "needs-decision", BarrierEnded: "ended",
	}, b)
}

// String returns the result's name.
func (b BarrierResult) String() string {
	return enumName([]string{0: "open", BarrierWritten: "written", BarrierSkipped: "skipped", BarrierVoid: "void"}, b)
}

// String returns the action's name.
func (b BarrierAction) String() string {
	return enumName([]string{
		ActionWrite: "write", ActionPass: "pass", ActionArrive: "arrive", ActionFind: "find", ActionHold: "hold", ActionCancel: "cancel",
	}, b)
}

// String returns the decision's name.
func (b BarrierDecision) String() string {
	return enumName([]string{DecideWritten: "written", DecideWriteAgain: "write-again", DecideSkip: "skip"}, b)
}

// String returns changefeed number, run and position.
func (k BarrierKey) String() string {
	return strconv.FormatUint(uint64(k.Changefeed), 10) + ":" + strconv.FormatUint(k.Run, 10) + ":" +
		strconv.FormatUint(k.At.TS, 10) + "/" + k.At.Stage.String()
}

// String returns schema.name.
func (t TableRef) String() string {
	if t.Schema == "" {
		return t.Name
	}
	return t.Schema + "." + t.Name
}

// String returns the cause's name.
func (c StopCause) String() string {
	return enumName([]string{
		StopMove: "move", StopPause: "pause", StopPark: "park", StopShardRemoved: "shard-removed", StopGroupRemoved: "group-removed",
	}, c)
}
