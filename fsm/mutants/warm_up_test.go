package mutants

// warmUpMutants break the phase in which the destination of a move warms up.
func warmUpMutants() []mutant {
	const file = "fsm/warm_up.go"
	return caughtBy("warm_up", "row move/destination-warming", []mutant{
		{
			id: "warming-admits-a-move", breaks: "a second move is admitted while the first is warming",
			file: "fsm/admission.go", old: "SlotMoveWarming:     {0, exists, exists,", new: "SlotMoveWarming:     {0, exists, admitMove,",
		},
		{
			id: "anyone-ends-a-warm-up", breaks: "another node's report stops the origin",
			file: file, old: "op.Warming && op.ToIncarnation == inc &&", new: "op.Warming && op.ToIncarnation >= inc &&",
		},
		{
			id: "warm-up-stops-for-a-fenced-node", breaks: "the origin stops although the destination cannot take over",
			file: file, old: "to.Status != NodeStatusLive {", new: "to.Status > NodeStatusFenced {",
		},
		{
			id: "warm-up-starts-a-parked-shard", breaks: "a move starts a shard that its origin has parked",
			file: file, old: "t.IsParked() {", new: "t.IsParked() && t.Dropping {",
		},
		{
			id: "warm-up-never-ends", breaks: "a destination that never reports holds the slot for ever",
			file: "fsm/deadline.go", old: "if op.Warming {", new: "if op.Warming && op.Aborting {",
		},
		{
			id: "pause-leaves-a-warm-up", breaks: "a pause replaces a warming move in its slot, and leaves it running",
			file: "fsm/changefeed.go", old: "if op.Warming {", new: "if op.Warming && op.Aborting {",
		},
	})
}
