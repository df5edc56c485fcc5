package history

import (
	"encoding/json"
	"fmt"
)

// Outcome is the result of an operation as known to its client.
type Outcome uint8

// The outcomes.
const (
	// OK means that the request was applied.
	OK Outcome = iota + 1
	// Rejected means that the request was rejected with a reason.
	Rejected
	// NotProposed means that the request was not applied and never will be.
	NotProposed
	// Unknown means that the request may have been applied, or may be later.
	Unknown
)

func outcomeNames() []string {
	return []string{OK: "ok", Rejected: "rejected", NotProposed: "not-proposed", Unknown: "unknown"}
}

// String returns the outcome's name.
func (o Outcome) String() string {
	if names := outcomeNames(); o != 0 && int(o) < len(names) {
		return names[o]
	}
	return "unset"
}

// Acknowledged reports whether the client received a verdict, which must be durable.
func (o Outcome) Acknowledged() bool { return o == OK || o == Rejected }

// MarshalJSON encodes the outcome by name.
func (o Outcome) MarshalJSON() ([]byte, error) { return json.Marshal(o.String()) }

// UnmarshalJSON decodes an outcome's name.
func (o *Outcome) UnmarshalJSON(raw []byte) error {
	var word string
	if err := json.Unmarshal(raw, &word); err != nil {
		return fmt.Errorf("read outcome: %w", err)
	}
	for i, name := range outcomeNames() {
		if name != "" && name == word {
			*o = Outcome(i)
			return nil
		}
	}
	return fmt.Errorf("read outcome: invalid value %q", word)
}

// Kind is the type of an operation.
type Kind string

// The kinds.
const (
	Add    Kind = "add"
	Move   Kind = "move"
	Remove Kind = "remove"
	Cancel Kind = "cancel"
	// AddTable and DropTable change what a changefeed replicates.
	AddTable  Kind = "add-table"
	DropTable Kind = "drop-table"
	// Split and Merge change which dispatchers there are.
	Split Kind = "split"
	Merge Kind = "merge"
	// ReadDispatcher, ReadOperator and ReadBarrier change nothing.
	ReadDispatcher Kind = "read-dispatcher"
	ReadOperator   Kind = "read-operator"
	ReadBarrier    Kind = "read-barrier"
)

// Reads reports whether the kind is read-only. A read has no request id, and its response has the index of the state read.
func (k Kind) Reads() bool { return k == ReadDispatcher || k == ReadOperator || k == ReadBarrier }

// Spec holds the parameters needed to send or resend a request.
type Spec struct {
	Kind       Kind   `json:"kind"`
	Dispatcher uint64 `json:"dispatcher,omitempty"`
	// From is the owner that a move expects. If it is empty and FromAny is unset, the move expects no owner.
	From    string `json:"from,omitempty"`
	FromAny bool   `json:"from_any,omitempty"`
	To      string `json:"to,omitempty"`
	// Keys, of a split, are the bounds between its parts, in hexadecimal.
	Keys []string `json:"keys,omitempty"`
	// Sources, of a merge, are adjacent dispatchers of one table.
	Sources []uint64 `json:"sources,omitempty"`
	// Operator is the target of a cancel or read.
	Operator uint64 `json:"operator,omitempty"`
	// Changefeed and Table identify the table to add or drop.
	Changefeed string `json:"changefeed,omitempty"`
	Table      string `json:"table,omitempty"`
	// TS is the position of the barrier to read.
	TS uint64 `json:"ts,omitempty"`
	// Stale allows a read from the server's local state.
	Stale bool `json:"stale,omitempty"`
}

// Response is the response that a client received.
type Response struct {
	Outcome Outcome `json:"outcome"`
	// Reason is the reason code of a rejection or error.
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Index is the log index of the verdict, or 0.
	Index uint64 `json:"index,omitempty"`
	// Operator, Dispatcher and Epoch describe an admission. In a rejection, Operator is the conflicting operator.
	Operator   uint64 `json:"operator,omitempty"`
	Dispatcher uint64 `json:"dispatcher,omitempty"`
	Epoch      uint64 `json:"epoch,omitempty"`
	// Facts is a rejection's metadata, without server-specific keys.
	Facts map[string]string `json:"facts,omitempty"`
	// Seen holds the fields that a read returned.
	Seen map[string]string `json:"seen,omitempty"`
	// Replayed is set if the request was deduplicated.
	Replayed bool   `json:"replayed,omitempty"`
	Server   string `json:"server,omitempty"`
}

// SameVerdict reports whether two responses carry the same verdict, regardless of server and deduplication.
func (a *Response) SameVerdict(b *Response) bool {
	return a.Outcome == b.Outcome && a.Reason == b.Reason && a.Index == b.Index && a.Operator == b.Operator &&
		a.Dispatcher == b.Dispatcher && a.Epoch == b.Epoch && agree(a.Facts, b.Facts) && agree(b.Facts, a.Facts)
}

// agree reports whether b has each fact of a, with the same value. b may lack "by" and "operator_text", which a server looks up
// when it responds and does not store with the verdict. They are gone once the operator has been evicted.
func agree(a, b map[string]string) bool {
	for name, value := range a {
		other, found := b[name]
		if optional := name == "by" || name == "operator_text"; other != value && (found || !optional) {
			return false
		}
	}
	return true
}

// Brief is the verdict in a few words, for reports.
func (a *Response) Brief() string {
	text := a.Outcome.String()
	if a.Reason != "" {
		text += " " + a.Reason
	}
	if a.Index != 0 {
		text += fmt.Sprintf(" at entry %d", a.Index)
	}
	if a.Operator != 0 {
		text += fmt.Sprintf(" operator %d", a.Operator)
	}
	return text
}

// BatchRPC names an RPC that submits several operators.
type BatchRPC string

// The RPCs for batches.
const (
	AdmitBatch BatchRPC = "AdmitBatch"
	AdmitMany  BatchRPC = "AdmitMany"
)

// Batch is the call that an operation was an item of.
type Batch struct {
	RPC BatchRPC `json:"rpc"`
	// ID is the request id of the call, and Item the operation's position in it.
	ID   string `json:"id"`
	Item int    `json:"item"`
	// Specs are all of the call's items, for sending it again. The file leaves them out, since each is an operation of its own.
	Specs []Spec `json:"-"`
}

// Request identifies the item. With AdmitBatch, that is its request id. With AdmitMany, only the chunk has a request id, and the
// harness sends no more than one chunk.
func (b *Batch) Request() string {
	if b.RPC == AdmitMany {
		return ItemOf(b.ID+"#0", b.Item)
	}
	return fmt.Sprintf("%s#%d", b.ID, b.Item)
}

// ItemOf identifies an item of the admit-many command with the given request id.
func ItemOf(request string, item int) string { return fmt.Sprintf("%s/%d", request, item) }

// Operation is one request of one client, including retries.
type Operation struct {
	// ID orders operations by their calls.
	ID     int    `json:"id"`
	Client string `json:"client"`
	Spec   Spec   `json:"spec"`
	// Request and RequestTimeMS identify the request in every attempt.
	Request       string `json:"request"`
	RequestTimeMS uint64 `json:"request_time_ms"`
	// Twin is set if two clients deliberately sent the request, to test deduplication.
	Twin bool `json:"twin,omitempty"`
	// Batch is set if the operation is an item of a batch.
	Batch *Batch `json:"batch,omitempty"`
	// Call is just before the first attempt, and Return just after the last. Return is 0 while the operation is in flight.
	Call   int64 `json:"call"`
	Return int64 `json:"return,omitempty"`
	// Tries lists the server of each attempt.
	Tries []string `json:"tries,omitempty"`
	// MayLinger is set if an attempt returned no verdict. That attempt may still be applied, whatever later attempts return.
	MayLinger bool `json:"may_linger,omitempty"`
	// Answer is the final response.
	Answer Response `json:"answer"`
}
