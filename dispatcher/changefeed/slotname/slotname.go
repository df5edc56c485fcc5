// Package slotname names Weir's replication slots. Servers use it without linking a database driver.
package slotname

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/weir-project/weir/fsm"
)

// Prefix begins every name.
const Prefix = "weir_"

// The maximum lengths of a name's parts. With the suffix of a temporary copy, a name fits in PostgreSQL's 63 bytes.
const ofCluster, ofFeed, ofHash = 12, 20, 8

// Of is the name of a changefeed's slot: weir_CLUSTER_CHANGEFEED_HASH, in the characters and the length that PostgreSQL
// allows. The hash distinguishes names that are otherwise equal after shortening.
func Of(cluster, changefeed string) string {
	sum := sha256.Sum256([]byte(cluster + "\x00" + changefeed))
	return Prefix + slug(cluster, ofCluster) + "_" + slug(changefeed, ofFeed) + "_" + hex.EncodeToString(sum[:])[:ofHash]
}

// InCluster reports whether a cluster could have generated the name.
func InCluster(name, cluster string) bool {
	return strings.HasPrefix(name, Prefix+slug(cluster, ofCluster)+"_")
}

// Original is the name of the slot that a temporary slot was copied from.
func Original(temporary string) string {
	if at := strings.LastIndexByte(temporary, '_'); at > 0 {
		return temporary[:at]
	}
	return temporary
}

func slug(name string, most int) string {
	var b strings.Builder
	for _, c := range []byte(strings.ToLower(name)) {
		if b.Len() == most {
			break
		}
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			c = '_'
		}
		b.WriteByte(c)
	}
	return b.String()
}

// OwnersIn relates replication slots to the changefeeds in a view.
func OwnersIn(view *fsm.View) Owners {
	var names []string
	for feed := range view.Changefeeds() {
		if len(feed.SlotSources()) > 0 {
			names = append(names, feed.Name)
		}
	}
	return NewOwners(view.Meta().Cluster, names)
}
