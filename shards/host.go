package shards

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"

	"github.com/weir-project/weir/fsm"
)

const hostLabel = "host"

// uniqueName uses no process id, because containers can share both that and their host name.
func uniqueName(host string) string {
	const maxHost = 55 // with the longest group name and the suffix, a node's name has 128 bytes
	host = host[:min(len(host), maxHost)]
	if fsm.CheckShardName(host) != nil {
		host = "worker"
	}
	return host + "-" + strings.ToLower(rand.Text()[:8])
}

// withHostLabel adds the host label to a copy of labels, unless it is set or there is no room for it.
func withHostLabel(labels map[string]string, host string) map[string]string {
	if _, set := labels[hostLabel]; set || host == "" || len(labels) >= fsm.MaxLabels {
		return labels
	}
	extended := map[string]string{hostLabel: hostLabelValue(host)}
	maps.Copy(extended, labels)
	return extended
}

// hostLabelValue turns any host name into a valid value. If it has to change the name, a hash keeps different hosts apart.
func hostLabelValue(host string) string {
	valid := strings.Map(func(r rune) rune {
		if fsm.CheckLabelKey(string(r)) != nil { // keys and values have the same alphabet
			return '-'
		}
		return r
	}, host)
	if valid == host && len(host) <= fsm.MaxLabelLength {
		return host
	}
	sum := sha256.Sum256([]byte(host))
	suffix := fmt.Sprintf("-%x", sum[:4])
	return valid[:min(len(valid), fsm.MaxLabelLength-len(suffix))] + suffix
}
