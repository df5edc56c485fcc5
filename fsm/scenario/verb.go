package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// verb is a keyword of the script language. Exactly one of build and act is set.
type verb struct {
	name string
	// usage shows the parameters.
	usage string
	// build returns the command to append to the log.
	build func(a *args) fsm.Command
	// act runs a verb that does not append to the log.
	act func(w *world, a *args, p *printer) error
	// nests is set if the verb takes indented commands.
	nests bool
}

// verbs returns the verb table.
func verbs() []verb { return slices.Concat(commandVerbs(), workVerbs(), inspectionVerbs()) }

func commandVerbs() []verb {
	return []verb{
		// The cluster.
		{name: "begin-term", usage: "[SERVER] [term=TERM]", build: buildBeginTerm},
		{name: "begin-generation", usage: "GENERATION [cluster=NAME] [why=bootstrap|restore|recover|NUMBER]", build: buildBeginGeneration},
		{name: "announce", usage: "SERVER ADDRESS [level=LEVEL]", build: buildAnnounce},
		{name: "join-server", usage: "SERVER ADDRESS RAFT_ADDRESS DIRECTORY [level=LEVEL] [member=true]", build: buildJoinServer},
		{name: "remove-server", usage: "SERVER [done=true]", build: buildRemoveServer},
		{name: "revoke", usage: "NAME... [why=TEXT] [caller=NAME]", build: buildRevoke},
		{name: "unrevoke", usage: "NAME... [caller=NAME]", build: buildUnrevoke},
		{name: "level", usage: "LEVEL", build: buildLevel},
		{name: "rules", usage: "LEVEL", act: setRules},
		{name: "policy", usage: "LIMIT=NUMBER...", build: buildPolicy},
		{name: "tick", usage: "[MILLISECONDS] [NODE,...|*] [base=INCARNATION bits=01...]", build: buildTick},
		// Nodes.
		{name: "register", usage: "NODE [address=] [lease=] [class=] [protocol=] [boot=] [device=] [inode=] " +
			"[gone=INCARNATION] [waited=MILLISECONDS] [labels=KEY=VALUE,...] [weight=] [group=] [warm-up=MILLISECONDS] [resizable=] " +
			"[failsafe=MILLISECONDS] [barriers=arrive|act] [checkpoints=arrive|act] [checkpoint-every=MILLISECONDS]", build: buildRegister},
		{name: "configure-node", usage: "NODE [labels=KEY=VALUE,...] [remove=KEY,...] [weight=]", build: buildConfigureNode},
		{name: "remove-node", usage: "NODE", build: buildRemoveNode},
		{name: "goodbye", usage: "NODE [PLACEMENT...]", build: buildGoodbye},
		{name: "exited", usage: "NODE [boot=] [waited=MILLISECONDS]", build: buildExited},
		{name: "fence", usage: "NODE [why=TEXT]", build: buildFence},
		{name: "expire", usage: "NODE [expect=INDEX]", build: buildExpire},
		{name: "start-drain", usage: "NODE", build: buildStartDrain},
		{name: "clear-drain", usage: "NODE", build: buildClearDrain},
		{name: "confirm-drain", usage: "NODE", build: buildConfirmDrain},
		{name: "report", usage: "NODE (running|stopped|start-failed|warm PLACEMENT...)... " +
			"[reason=CODE] [detail=TEXT] [fatal=true]", build: buildReport},
		// Changefeeds and tables.
		{name: "create-changefeed", usage: "NAME [source=] [sink=] [fenced=] [max-write=] [start=] " +
			"[sync-points=DISTANCE] [include=PATTERN,...] [exclude=PATTERN,...] [require=KEY=VALUE,...] [spread-by=KEY] " +
			"(table=SCHEMA.NAME [split=KEY,...])...", build: buildCreateChangefeed},
		{name: "set-placement", usage: "CHANGEFEED [require=KEY=VALUE,...] [spread-by=KEY]", build: buildSetPlacement},
		{name: "pause", usage: "CHANGEFEED", build: buildPause},
		{name: "resume", usage: "CHANGEFEED [from=POSITION] [force=true] [recopy=true]", build: buildResume},
		{name: "update-changefeed", usage: "CHANGEFEED [source=] [sync-points=DISTANCE]", build: buildUpdateChangefeed},
		{name: "replace-sink", usage: "CHANGEFEED SINK status-at=INDEX [source=] [sync-points=DISTANCE]", build: buildReplaceSink},
		{name: "remove-changefeed", usage: "CHANGEFEED", build: buildRemoveChangefeed},
		{name: "add-tables", usage: "CHANGEFEED [start=POSITION] [include=PATTERN,...] [exclude=PATTERN,...] " +
			"(table=SCHEMA.NAME [split=KEY,...])...", build: buildAddTables},
		{name: "drop-tables", usage: "CHANGEFEED table=SCHEMA.NAME...", build: buildDropTables},
		// Shard groups.
		{
			name: "create-group", build: buildCreateGroup,
			usage: "NAME [count=] [shards=NAME,...] [require=KEY=VALUE,...] [spread-by=KEY] [max-per-worker=] [protected=] [max-failing=]",
		},
		{name: "change-shards", usage: "GROUP [add=NAME,...] [remove=NAME,...] [park=NAME,...] [seen=INDEX]", build: buildChangeShards},
		{
			name: "update-group", build: buildUpdateGroup,
			usage: "GROUP [require=KEY=VALUE,...] [spread-by=KEY] [max-per-worker=] [protected=] [max-failing=] [clear-action=] [checkpoint-every=]",
		},
		{name: "resize-group", usage: "GROUP [count=] [min=] [max=] [split-rate=] [merge-rate=]", build: buildResizeGroup},
		{name: "reshard", usage: "DISPATCHER,... count= [targets=NODE,...]", build: buildReshard},
		{name: "pause-group", usage: "GROUP [seen=INDEX]", build: buildPauseGroup},
		{name: "resume-group", usage: "GROUP [shards=NAME,...] [failed=true] [seen=INDEX]", build: buildResumeGroup},
		{name: "remove-group", usage: "GROUP", build: buildRemoveGroup},
		{name: "request-barrier", usage: "GROUP NAME [timeout=MILLISECONDS] [checkpoint=true]", build: buildRequestBarrier},
		{name: "checkpoint-due", usage: "GROUP", build: buildCheckpointDue},
		{name: "cancel-barrier", usage: "GROUP NAME [force=true]", build: buildCancelBarrier},
		{name: "find-barrier", usage: "NODE NAME PLACEMENT... [uncommitted-at=N group=GROUP]", build: buildFindBarrier},
		{name: "arrive", usage: "NODE GROUP NUMBER PLACEMENT... [values=TEXT,...] [marker=NAME]", build: buildArrive},
	}
}

// workVerbs returns the commands that place dispatchers and report their progress.
func workVerbs() []verb {
	return []verb{
		// Operators.
		{name: "add", usage: "DISPATCHER NODE [epoch=EPOCH]", build: buildAdd},
		{name: "move", usage: "DISPATCHER [from=NODE|*] to=NODE [epoch=EPOCH]", build: buildMove},
		{name: "remove", usage: "DISPATCHER [epoch=EPOCH]", build: buildRemove},
		{name: "split", usage: "DISPATCHER (at=KEY,...|spans=START..END,...) [targets=NODE|-,...] [epoch=EPOCH]", build: buildSplit},
		{name: "merge", usage: "DISPATCHER,... [epoch=EPOCH]", build: buildMerge},
		{name: "admit", usage: "add|move|remove|stop|split|merge|NUMBER [DISPATCHER] [from=NODE|*] [to=NODE] [epoch=EPOCH]", build: buildAdmit},
		{name: "admit-many", usage: "[all]", build: buildAdmitMany, nests: true},
		{name: "cancel", usage: "OPERATOR", build: buildCancel},
		{name: "hand-over", usage: "OPERATOR", build: buildHandOver},
		{name: "pin", usage: "DISPATCHER NODE", build: buildPin},
		{name: "unpin", usage: "DISPATCHER", build: buildUnpin},
		// Barriers and watermarks.
		{name: "say", usage: "NODE waiting|written|passed|not-begun|unknown|already-committed CHANGEFEED ddl@TS|sync@TS " +
			"(PLACEMENT...|all [except=DISPATCHER,...] [hash=wrong]) " +
			"[run=RUN] [perm=PERMISSION] [earlier=POSITION] [SPEC]", build: buildSay},
		{name: "decide", usage: "CHANGEFEED ddl@TS|sync@TS written|write-again|skip [run=RUN] [perm=PERMISSION]", build: buildDecide},
		{name: "checkpoint", usage: "CHANGEFEED to=POSITION [NODE|*=POSITION]... [wrong=NODE,...] [run=RUN]", build: buildCheckpoint},
	}
}

// inspectionVerbs returns the verbs that show the state or work with snapshots.
func inspectionVerbs() []verb {
	return []verb{
		{name: "state", usage: "[DISPATCHER|CHANGEFEED|NODE]", act: showState},
		{name: "orders", usage: "NODE", act: showOrders},
		{name: "operators", usage: "", act: showOperators},
		{name: "barriers", usage: "", act: showBarriers},
		{name: "reports", usage: "", act: showReports},
		{name: "history", usage: "DISPATCHER", act: showHistory},
		{name: "explain", usage: "[$NAME|dispatcher DISPATCHER|operator OPERATOR|barrier CHANGEFEED ddl@TS|sync@TS|request ID]", act: explain},
		{name: "dry-run", usage: "VERB PARAMETER...", act: dryRun},
		{name: "hash", usage: "", act: showHash},
		{name: "check", usage: "", act: check},
		{name: "snapshot", usage: "", act: snapshot},
		{name: "backup", usage: "NAME", act: backup},
		{name: "restore", usage: "NAME", act: restore},
	}
}

// batchVerb groups indented commands into one entry. bareVerb, at the top of a script, disables the automatic bootstrap.
const (
	batchVerb = "batch"
	bareVerb  = "bare"
)

var errBare = errors.New(bareVerb + " must be the first command of a script")

func verbNamed(name string) (verb, error) {
	if name == bareVerb {
		return verb{}, errBare
	}
	all := verbs()
	if i := slices.IndexFunc(all, func(v verb) bool { return v.name == name }); i >= 0 {
		return all[i], nil
	}
	var known []string
	for _, v := range all {
		known = append(known, v.name)
	}
	return verb{}, fmt.Errorf("%s is not a verb: want one of %s, %s or %s", name, strings.Join(known, ", "), batchVerb, bareVerb)
}
