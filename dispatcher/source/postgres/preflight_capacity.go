package postgres

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/weir-project/weir/dispatcher/changefeed/slotname"
)

// pg_basebackup uses one WAL sender for the files, and another with a temporary slot for the WAL.
const backupSlots, backupSenders = 1, 2

// Consumer is a changefeed that needs replication slots.
type Consumer struct {
	// Slot names its anchor, and Source is its source URI.
	Slot, Source string
	// Streams is the number of agents that may read it at once. Each takes a temporary slot and a WAL sender.
	Streams int
}

// demand counts the slots and WAL senders that changefeeds will need in addition to those that they hold now.
type demand struct{ slots, senders int }

// serverSlots counts the slots of all databases of a server.
type serverSlots struct {
	anchors map[string]bool
	copies  map[string]int // by anchor
}

// demandOf returns the demand of one changefeed that needs an anchor and the given number of streams.
func (s *serverSlots) demandOf(anchor string, streams int) demand {
	missing := max(0, streams-s.copies[anchor])
	if s.anchors[anchor] {
		return demand{slots: missing, senders: missing}
	}
	return demand{slots: missing + 1, senders: missing}
}

// demandOfOthers returns the total demand of the server's other changefeeds, including those that are paused or still
// starting. A changefeed of another cluster is known only by its anchor, and is assumed to need one stream.
func (s *serverSlots) demandOfOthers(needs *Needs, hosts string) (sum demand) {
	streams := map[string]int{}
	for anchor := range s.anchors {
		streams[anchor] = 1
	}
	for _, other := range needs.Others {
		// Before its anchor exists, only the URI says which server a changefeed will use.
		if loc, err := parseURI(other.Source); s.anchors[other.Slot] || (err == nil && loc.Hosts == hosts) {
			streams[other.Slot] = other.Streams
		}
	}
	delete(streams, needs.Slot)
	for anchor, n := range streams {
		d := s.demandOf(anchor, n)
		sum.slots += d.slots
		sum.senders += d.senders
	}
	return sum
}

// capacityQuery returns the server's limits and their current use. It leaves out a running base backup, because
// checkCapacity reserves room for one anyway.
const capacityQuery = `SELECT current_setting('max_replication_slots'), current_setting('max_wal_senders'),
	(SELECT count(*) FROM pg_replication_slots WHERE NOT (temporary AND slot_type = 'physical')),
	(SELECT count(*) FROM pg_stat_replication WHERE application_name <> 'pg_basebackup')`

// checkCapacity checks that the server has slots and WAL senders for all of its changefeeds and for a base backup.
func (c *checker) checkCapacity(ctx context.Context) error {
	rows, err := queryParams(ctx, c.conn, "SELECT slot_name, temporary FROM pg_replication_slots WHERE starts_with(slot_name, $1)",
		slotname.Prefix)
	if err != nil {
		return err
	}
	slots := serverSlots{anchors: map[string]bool{}, copies: map[string]int{}}
	for _, r := range rows {
		if r.at(1) == "t" {
			slots.copies[slotname.Original(r.at(0))]++
		} else {
			slots.anchors[r.at(0)] = true
		}
	}
	row, err := singleRow(queryParams(ctx, c.conn, capacityQuery))
	if err != nil {
		return err
	}
	var maxSlots, maxSenders, usedSlots, usedSenders int
	for i, into := range []*int{&maxSlots, &maxSenders, &usedSlots, &usedSenders} {
		*into, err = strconv.Atoi(row.at(i))
		if err != nil {
			return fmt.Errorf("count the replication slots: %w", err)
		}
	}
	own, others := slots.demandOf(c.needs.Slot, c.needs.Streams), slots.demandOfOthers(c.needs, c.loc.Hosts)
	c.checkLimit(ReasonSlotsFull, "max_replication_slots", maxSlots, usage{usedSlots, own.slots, others.slots, backupSlots})
	c.checkLimit(ReasonSendersFull, "max_wal_senders", maxSenders, usage{usedSenders, own.senders, others.senders, backupSenders})
	return nil
}

// usage breaks down how many slots or WAL senders a server needs.
type usage struct{ inUse, own, others, backup int }

func (c *checker) checkLimit(reason, setting string, limit int, u usage) {
	total := u.inUse + u.own + u.others + u.backup
	if total <= limit {
		return
	}
	parts := []string{fmt.Sprintf("%d in use", u.inUse)}
	if u.others > 0 {
		parts = append(parts, fmt.Sprintf("%d more for other changefeeds", u.others))
	}
	if u.own > 0 {
		parts = append(parts, fmt.Sprintf("%d more for this changefeed on up to %d agents", u.own, c.needs.Streams))
	}
	c.report(reason,
		fmt.Sprintf("the server at %s has %s = %d, and needs %d: %s, and %d for a base backup",
			c.loc.Hosts, setting, limit, total, strings.Join(parts, ", "), u.backup),
		fmt.Sprintf("run ALTER SYSTEM SET %s = %d (or more) and restart the server, or add the tables to an existing changefeed; "+
			"weir source slots lists Weir's slots", setting, total))
}
