// Package outcome defines the constants that the API's client and server share: outcome classes, API-level reason codes,
// fact names and metadata keys. It depends on neither gRPC nor the state machine.
package outcome

// Domain is the domain of every ErrorInfo.
const Domain = "weir"

// Class is the outcome of an unsuccessful request.
type Class uint8

// Outcome classes.
const (
	// Rejected means that the state machine or a read rejected the request. An identical retry gets the same result.
	Rejected Class = iota + 1
	// NotProposed means that the request was not applied and never will be. It can be retried at any server.
	NotProposed
	// Unknown means that the request may have been applied, or may still be. Retry only with the same request id.
	Unknown
	// Invalid means that the request is malformed.
	Invalid
	// Fault means an internal error or misuse, in the server or the client.
	Fault
)

// names returns the wire names, indexed by class.
func names() []string {
	return []string{Rejected: "rejected", NotProposed: "not_proposed", Unknown: "unknown", Invalid: "invalid", Fault: "fault"}
}

// String returns the wire name of the class, which is sent as [FactClass].
func (c Class) String() string {
	if all := names(); int(c) < len(all) && c != 0 {
		return all[c]
	}
	return "unset"
}

// ParseClass is the inverse of [Class.String].
func ParseClass(word string) (Class, bool) {
	for c, name := range names() {
		if c != 0 && name == word {
			return Class(c), true
		}
	}
	return 0, false
}

// API-level reason codes. The state machine defines those of verdicts. Codes are never changed or reused.
const (
	ReasonNotLeader         = "NOT_LEADER"
	ReasonNoLeader          = "NO_LEADER"
	ReasonLeaderUnreachable = "LEADER_UNREACHABLE"
	ReasonOverloaded        = "OVERLOADED"
	ReasonDiskSpaceLow      = "DISK_SPACE_LOW"
	ReasonTransferring      = "TRANSFERRING"
	ReasonOutcomeUnknown    = "OUTCOME_UNKNOWN"
	ReasonShuttingDown      = "SHUTTING_DOWN"
	ReasonServerFenced      = "SERVER_FENCED"
	ReasonNotReady          = "NOT_READY"
	ReasonMalformed         = "MALFORMED"
	ReasonTooLarge          = "COMMAND_TOO_LARGE"
	ReasonSecondCluster     = "SECOND_CLUSTER"
	ReasonWrongCluster      = "WRONG_CLUSTER"
	ReasonGenerationTooOld  = "GENERATION_TOO_OLD"
	ReasonIndexNotReached   = "INDEX_NOT_REACHED"
	ReasonHashNotKept       = "HASH_NOT_KEPT"
	ReasonIndexTooOld       = "INDEX_TOO_OLD"
	ReasonIndexNotYet       = "INDEX_NOT_YET"
	ReasonUnknownRequest    = "UNKNOWN_REQUEST"
	ReasonUnreachable       = "UNREACHABLE" // set by the client when no server responded
	ReasonPermissionDenied  = "PERMISSION_DENIED"
	ReasonQuorumAtRisk      = "QUORUM_AT_RISK"
	ReasonTransferFailed    = "TRANSFER_FAILED"
	ReasonWatchExpired      = "WATCH_EXPIRED"
	ReasonSessionDuplicate  = "SESSION_DUPLICATE"
	ReasonStateDiffers      = "STATE_DIFFERS"
	ReasonLevelTooLow       = "FEATURE_LEVEL_TOO_LOW"
	ReasonNodeTooOld        = "NODE_TOO_OLD"
	ReasonDeadline          = "DEADLINE"
	ReasonInternal          = "INTERNAL"
)

// Names of facts in ErrorInfo metadata. Numbers are decimal.
const (
	FactClass         = "class"
	FactLogTime       = "log_time_ms"
	FactServer        = "server" // the responding server
	FactLeader        = "leader"
	FactLeaderAddress = "leader_address"
	FactMember        = "member"
	FactIndex         = "index"
	FactReplayed      = "replayed"
	FactRetryAfter    = "retry_after_ms"
	FactOperator      = "operator"
	FactOperatorText  = "operator_text"
	FactBy            = "by" // the requester of the operator
	FactOperatorKind  = "operator_kind"
	FactResult        = "operator_result"
	FactDispatcher    = "dispatcher"
	FactEpoch         = "epoch"
	FactNode          = "node"
	FactIncarnation   = "incarnation"
	FactLease         = "lease_ms"
	FactHolderSilent  = "holder_silent" // 1 if nothing shows that the incarnation in a NODE_LIVE rejection is still running
	FactChangefeed    = "changefeed"
	FactChangefeedID  = "changefeed_id"
	FactGroup         = "group"
	FactShard         = "shard"
	FactTable         = "table"
	FactTableID       = "table_id"
	FactTerm          = "term"
	FactLimit         = "limit"
	FactHave          = "have"
	FactWant          = "want"
	FactDetail        = "detail"
	FactRun           = "run" // of a changefeed
	FactAt            = "at"  // position
	FactPermission    = "permission"
)

// gRPC metadata keys and values.
const (
	// MetaForwarded names the server that forwarded a call; a call that carries it is forwarded again only as often as MetaHops says.
	MetaForwarded = "weir-forwarded"
	MetaHops      = "weir-hops"
	// MetaProber names the server that asks another for its status.
	MetaProber = "weir-prober"
	// MetaDetour names the server that relays for a client which has dialed that server's own address, and so uses no load balancer.
	MetaDetour = "weir-detour"
	// MetaRelayedTo is a header of a relayed session. It has the leader's address, to which the node should return when it can.
	MetaRelayedTo = "weir-relayed-to"
	// MetaCaller is the certificate name of a forwarded call's original caller. Only servers may send it.
	MetaCaller = "weir-caller"
	// MetaCallerGroups lists the groups of that caller, if its role is limited.
	MetaCallerGroups = "weir-caller-groups"
	// MetaDialed is the address at which the client reached the server, and MetaUnreachable lists addresses to which it cannot
	// connect. A follower uses them to choose between redirecting a call and relaying it.
	MetaDialed      = "weir-dialed"
	MetaUnreachable = "weir-unreachable"
	// MetaHedge is a random id that all attempts to open one session share. The leader accepts only one of them at a time.
	MetaHedge = "weir-hedge"
	// MetaCluster is the id of the cluster that a call is meant for, or empty if the caller has none yet. A server that gets it responds
	// with a header of the same name, which has its own cluster.
	MetaCluster = "weir-cluster-bin"
	// MetaSecondCluster describes a server of another cluster that the caller has met, as ADDRESS, a space, and that cluster's id.
	MetaSecondCluster = "weir-second-cluster-bin"
	// MetaWithoutWorkerText, with any value, asks for a response without the error messages of workers, as a reader would get it.
	MetaWithoutWorkerText = "weir-without-worker-text"
	// MetaSession is the header of an accepted session; its value is MetaSessionAccepted.
	MetaSession         = "weir-session"
	MetaSessionAccepted = "accepted"
)
