package fsm

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxGroupName is the length of a DNS label, because a group's name is one in the name of its workers' certificate.
const maxGroupName = 63

// CheckGroupName returns an error unless the text can be the name of a group.
func CheckGroupName(name string) error {
	invalid := func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' && r != '_' }
	if name == "" || len(name) > maxGroupName || strings.ContainsFunc(name, invalid) || strings.Trim(name, "-_") != name {
		return errors.New("a group's name has 1 to 63 lowercase letters, digits, hyphens and underscores, " +
			"and begins and ends with a letter or digit")
	}
	return nil
}

// CheckShardName returns an error unless the text can be the name of a shard. Names reach terminals and environment variables, so
// they have no control characters. Some databases ignore trailing spaces, and would give two such names one fence row.
func CheckShardName(name string) error {
	// Neither the test nor the message may use package unicode, whose tables differ between the Go versions of two servers.
	control := func(r rune) bool { return r < ' ' || (r >= 0x7f && r <= 0x9f) || r == '\ufeff' }
	if name == "" || len(name) > maxName || !utf8.ValidString(name) || strings.ContainsFunc(name, control) || strings.Trim(name, " ") != name {
		return fmt.Errorf("%+.130q is not the name of a shard: use 1 to 128 bytes of printable UTF-8, without a space at either end", name)
	}
	return nil
}

// WorkerName returns the node name of a group's worker. The prefix lets all workers of a group share a certificate without being
// able to act as any other node.
func WorkerName(group, worker string) NodeName { return NodeName(group + "/" + worker) }

// checkJoin validates the group of a registration. The group need not exist, so that workers can start before it is created.
func (m *RegisterNode) checkJoin(s *State) Verdict {
	if m.Group == "" {
		return accepted(Facts{})
	}
	if v := s.RequireLevel(Level4); !v.OK() {
		return v
	}
	if err := CheckGroupName(m.Group); err != nil {
		return malformed(err.Error())
	}
	if worker, ok := strings.CutPrefix(string(m.Node), m.Group+"/"); !ok || CheckShardName(worker) != nil {
		return malformed("the name of a node that joins group " + m.Group + " is " + m.Group + "/ followed by printable text")
	}
	return accepted(Facts{})
}

// checkShardNames validates the names of one command.
func checkShardNames(lists ...[]string) Verdict {
	total := 0
	for _, names := range lists {
		total += len(names)
	}
	if total > MaxShardsPerCommand {
		return malformed(fmt.Sprintf("%d shards are named, and the limit is %d for one request; send several", total, MaxShardsPerCommand))
	}
	seen := make(map[string]bool, total)
	for _, names := range lists {
		for _, name := range names {
			if err := CheckShardName(name); err != nil {
				return malformed(err.Error())
			}
			if seen[name] {
				return malformed("shard " + name + " is named twice")
			}
			seen[name] = true
		}
	}
	return accepted(Facts{})
}
