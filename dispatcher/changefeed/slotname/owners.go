package slotname

// State says what a slot is for. The values are those of the API's SlotState.
type State int32

// The states of a slot.
const (
	// Anchor is the permanent slot of a changefeed.
	Anchor State = iota + 1
	// Reading is a temporary copy of an anchor, from which an agent reads.
	Reading
	// Leaked is a slot of this cluster that belongs to no changefeed.
	Leaked
	// OtherCluster is a slot of another cluster.
	OtherCluster
)

// Owners relates the slots at a source to the changefeeds of one cluster.
type Owners struct {
	cluster string
	bySlot  map[string]string
}

// NewOwners takes the changefeeds that have a slot. The caller must list the slots first and the changefeeds afterwards.
// Otherwise the slot of a changefeed that was created in between would count as leaked.
func NewOwners(cluster string, changefeeds []string) Owners {
	o := Owners{cluster: cluster, bySlot: make(map[string]string, len(changefeeds))}
	for _, name := range changefeeds {
		o.bySlot[Of(cluster, name)] = name
	}
	return o
}

// Classify returns the state of a slot, and the changefeed that it belongs to, if any.
func (o Owners) Classify(slot string, temporary bool) (state State, changefeed string) {
	switch {
	case temporary || o.bySlot[Original(slot)] != "":
		return Reading, o.bySlot[Original(slot)]
	case o.bySlot[slot] != "":
		return Anchor, o.bySlot[slot]
	case InCluster(slot, o.cluster):
		return Leaked, ""
	default:
		return OtherCluster, ""
	}
}
