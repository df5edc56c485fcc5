package postgres

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
	"github.com/weir-project/weir/fsm"
)

// commitOffset is added to the start of a transaction's commit record to give its ts. The start is used because pgoutput
// sends it in the Begin message, so readers know the ts before the first row.
//
// A transaction needs two positions: ts-1 for its barrier and ts for its rows. A commit record is longer than commitOffset,
// so both lie strictly inside the record, and cannot collide with the positions of another transaction.
const commitOffset = 16

// messageOverhead is the approximate memory of a buffered message, excluding its data.
const messageOverhead = 200

// message is the part of a pgoutput message that readers need.
type message struct {
	// relation and row are set for an insert, update or delete. Only the readers of that table parse the row.
	relation *pglogrepl.RelationMessage
	row      []byte
	changes  []*tableChange
	repair   *rowRepair
	// stop is set for a schema change that cannot be checked; see messages.go.
	stop *dispatcher.StopError

	// For a commit.
	xid    uint32
	timeMS int64
	end    uint64 // of the commit record
}

func relationName(r *pglogrepl.RelationMessage) fsm.TableRef {
	return fsm.TableRef{Schema: r.Namespace, Name: r.RelationName}
}

// pgoutputDecoder implements decoder with version 1 of the protocol, in which the server sends only committed transactions.
// Later versions can stream open transactions, but do not retract the logical decoding messages of a subtransaction that is
// rolled back.
type pgoutputDecoder struct {
	loc       *location
	anchor    string
	messages  *messageChecker
	relations map[uint32]*pglogrepl.RelationMessage
	open      *changelog.Transaction
	xid       uint32
}

func newPgoutputDecoder(loc *location, anchor string, messages *messageChecker) *pgoutputDecoder {
	return &pgoutputDecoder{loc: loc, anchor: anchor, messages: messages, relations: make(map[uint32]*pglogrepl.RelationMessage)}
}

func (d *pgoutputDecoder) options() []string { return pgoutputOptions(d.anchor) }

func pgoutputOptions(publications ...string) []string {
	return []string{"proto_version '1'", "messages 'true'", "publication_names '" + strings.Join(publications, ",") + "'"}
}

func (d *pgoutputDecoder) inTransaction() bool { return d.open != nil }

// notice fails the stream on a warning about its publication. If the publication is missing, PostgreSQL 18 only warns, and
// skips the changes. The warning's text depends on the locale, so it is recognized by its code and the publication's name.
func (d *pgoutputDecoder) notice(warning *pgproto3.NoticeResponse) (bufferedLine, bool, error) {
	if warning.Code == codeState && strings.Contains(warning.Message, d.anchor) {
		return bufferedLine{}, false, d.loc.publicationLost(warning.Message)
	}
	return bufferedLine{}, false, nil
}

func (d *pgoutputDecoder) decode(ctx context.Context, _ uint64, data []byte) (bufferedLine, bool, error) {
	if len(data) > 0 && data[0] == 'M' {
		return d.decodeMessage(ctx, data)
	}
	line := bufferedLine{message: &message{}, open: d.open, size: uint64(len(data)) + messageOverhead}
	needed, err := d.fill(&line, data)
	if err == nil && needed && line.open == nil {
		err = fmt.Errorf("message %q is outside a transaction", data[0])
	}
	if err != nil {
		return line, false, d.malformed(err)
	}
	return line, needed, nil
}

func (d *pgoutputDecoder) malformed(err error) error {
	return &dispatcher.StopError{Reason: changelog.ReasonMalformed, Text: fmt.Sprintf(
		"%s: cannot use the output of pgoutput: %v", d.loc.describe(), err)}
}

func (d *pgoutputDecoder) fill(line *bufferedLine, data []byte) (needed bool, err error) {
	if len(data) < truncatedBytes {
		return false, fmt.Errorf("a message has %d bytes", len(data))
	}
	m := line.message
	if kind := data[0]; kind == 'I' || kind == 'U' || kind == 'D' {
		m.row = bytes.Clone(data)
		m.relation, err = d.relation(binary.BigEndian.Uint32(data[1:]))
		return true, err
	}
	parsed, err := pglogrepl.Parse(data)
	switch p := parsed.(type) {
	case *pglogrepl.BeginMessage:
		d.open, d.xid = &changelog.Transaction{TS: uint64(p.FinalLSN) + commitOffset}, p.Xid
		line.open, line.begin = d.open, true
	case *pglogrepl.CommitMessage:
		m.xid = d.xid
		m.timeMS = p.CommitTime.UnixMilli()
		m.end = uint64(p.TransactionEndLSN)
		line.commit, d.open = true, nil
	case *pglogrepl.RelationMessage:
		d.relations[p.RelationID] = p
	case *pglogrepl.TruncateMessage:
		m.changes, err = d.truncations(p)
	}
	return line.begin || line.commit || len(m.changes) > 0, err
}

func (d *pgoutputDecoder) relation(oid uint32) (*pglogrepl.RelationMessage, error) {
	if r := d.relations[oid]; r != nil {
		return r, nil
	}
	return nil, fmt.Errorf("relation %d was not described", oid)
}

func (d *pgoutputDecoder) truncations(m *pglogrepl.TruncateMessage) (changes []*tableChange, err error) {
	for _, oid := range m.RelationIDs {
		r, err := d.relation(oid)
		if err != nil {
			return nil, err
		}
		t := &table{OID: oid, Schema: r.Namespace, Name: r.RelationName}
		changes = append(changes, &tableChange{Before: t, After: t, truncate: true})
	}
	return changes, nil
}

// decodeMessage returns the change in a logical decoding message, if Weir wrote it and it concerns the changefeed.
func (d *pgoutputDecoder) decodeMessage(ctx context.Context, data []byte) (bufferedLine, bool, error) {
	if d.open == nil || len(data) == truncatedBytes { // Weir's messages are transactional and small
		return bufferedLine{}, false, nil
	}
	var m pglogrepl.LogicalDecodingMessage
	if err := m.Decode(data[1:]); err != nil {
		return bufferedLine{}, false, d.malformed(err)
	}
	if m.Prefix != messagePrefix {
		return bufferedLine{}, false, nil
	}
	proof, err := d.messages.check(ctx, d.xid, uint64(m.LSN))
	if err != nil || proof == nil {
		return bufferedLine{}, false, err
	}
	if repair := parseRepair(m.Content, d.anchor); repair != nil && proof.stop == nil {
		return bufferedLine{message: &message{repair: repair}, open: d.open, size: uint64(len(data)) + messageOverhead}, true, nil
	}
	c, err := parseTableChange(m.Content, d.anchor, proof)
	if err != nil {
		return bufferedLine{}, false, d.malformed(err)
	}
	if c == nil {
		return bufferedLine{}, false, nil
	}
	if proof.stop != nil {
		line := bufferedLine{message: &message{stop: proof.stop}, open: d.open, size: messageOverhead}
		return line, true, nil //nolint:nilerr // it stops only the readers that have yet to pass the message
	}
	// pgoutput sends no new Relation message for the tables of a renamed schema, so update the cached name here. Buffered
	// rows still refer to the old message, which must not change.
	if t := c.After; t != nil && d.relations[t.OID] != nil && relationName(d.relations[t.OID]) != t.ref() {
		renamed := *d.relations[t.OID]
		renamed.Namespace, renamed.RelationName = t.Schema, t.Name
		d.relations[t.OID] = &renamed
	}
	return bufferedLine{message: &message{changes: []*tableChange{c}}, open: d.open, size: uint64(len(data)) + messageOverhead}, true, nil
}
