package crashpolicy

// Strikes.
const (
	// marginMS covers the error in the time of a crash, which is known only from the worker's last heartbeat.
	marginMS = 2_000
	// promptMS is the longest run that ends "right after the start". It allows for a connection and a first batch of work.
	promptMS = 5_000
	// horizonMS is the longest run of a shard, or life of a worker, that says anything about its end. A rarer crash costs a few percent.
	horizonMS = 300_000
	// Repeated is the number of crashes in a row that is no longer taken for chance. Two happen whenever machines fail one after another.
	Repeated = 3
)

// Isolation.
const (
	// HoldMS is the longest wait of a shard that may well be healthy. With the start, it fits into the 10 s that the manual promises.
	HoldMS = 8_000
	// vacateMS is the last part of that wait, in which the other shards leave its next worker. A planned handoff takes milliseconds.
	vacateMS = 1_000
	// backoffMS is the wait of a shard that surely kills its workers. With the start, it fits into the 30 s that are promised after a repair.
	backoffMS = 28_000
	// costlyMS is the shortest wait before such a shard may take others with it. It outlasts the restart of a machine, and a warm-up.
	costlyMS = 60_000
	// busyShare makes a shard that needs a busy worker wait for this fraction of its isolation. Each retry then loses one more worker to the
	// supervisor's own backoff, and at the full rate the group would soon have only one left.
	busyShare = 4
	// memoryMS is how long crashes are remembered, and the longest wait. It is twice the longest delay with which Kubernetes restarts a container.
	memoryMS = 600_000
)

// Workers.
const (
	// relatedMS is the time within which two crashes are taken to have one cause. Unrelated losses are rarely that close.
	relatedMS = 30_000
	// soonMS is the longest life after which a single crash causes a probation. That then ends within a minute.
	soonMS = 40_000
	// maxProbationMS bounds how long the older workers carry the shards of a healthy new one.
	maxProbationMS = 180_000
)
