package fsm

// Verdict is the result of applying a command. A rejection is a normal result: it is the same on every server, and the
// command has no effect.
type Verdict struct {
	Reason Reason
	Facts  Facts
	// Index is the log index at which the command was first accepted or rejected.
	Index uint64
	// Replayed marks the stored verdict of an earlier attempt of the same request.
	Replayed bool
	// RefusedNames lists the incarnations that a Tick named but did not renew, because they are unknown, fenced or ended. It is
	// not stored for retries.
	RefusedNames []Incarnation
	// Reports has an answer for each placement report: ReportCounted, ReportInert, or ReportStale (the placement is not
	// current and must stop). It is not stored for retries.
	//
	// For barrier reports it has one answer per pair, or per report with All set. These may also be BarrierPass (the barrier
	// is over), BarrierRetry (the placement is not running yet), BarrierForget (no such barrier), BarrierUnwritten,
	// EarlierEventOpen, SpecMismatch, SetMismatch, StalePermission or Malformed.
	Reports []Reason
	// Items holds the results of an AdmitMany, in order.
	Items []Item
}

// Item is the result for one operator of an AdmitMany.
type Item struct {
	Reason Reason
	Facts  Facts
}

// OK reports whether the command took effect.
func (v Verdict) OK() bool { return v.Reason == Accepted }

// Facts are the details of a verdict: the object that was created or changed, or the cause of the rejection. Unused fields
// are zero.
type Facts struct {
	Operator     OpID
	OperatorKind OperatorKind
	Result       OpResult
	Dispatcher   DispatcherID
	Epoch        Epoch
	Node         NodeName
	Incarnation  Incarnation
	LeaseMS      uint32
	Changefeed   string
	ChangefeedID ChangefeedID
	Table        string
	TableID      TableID
	// Term and Server identify the current leader term.
	Term   uint64
	Server ServerID
	// Limit, Have and Want hold a name and two numbers whose meaning depends on the verdict's reason. Read them through the
	// accessor for that reason, such as [Facts.Usage] or [Facts.LastTick].
	Limit      string
	Have, Want uint64
	// Detail is free text, such as why a command is malformed. Pass it through [DisplayText] before showing it to users.
	Detail string
	// Run, At and Permission identify a barrier. At may also be a conflicting position, the start of added tables, or the
	// position up to which dropped tables are complete.
	Run        uint64
	At         Position
	Permission uint64
}

func accepted(f Facts) Verdict { return Verdict{Reason: Accepted, Facts: f} }

func rejected(r Reason, f Facts) Verdict { return Verdict{Reason: r, Facts: f} }

func malformed(detail string) Verdict { return rejected(Malformed, Facts{Detail: detail}) }
