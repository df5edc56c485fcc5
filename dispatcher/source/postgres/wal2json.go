package postgres

import (
	"bytes"
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/dispatcher/internal/changelog"
)

// wal2jsonMessage begins the line of a logical decoding message. It is also all that remains of an oversized one.
const wal2jsonMessage = `{"action":"M"`

// wal2jsonDecoder implements decoder.
type wal2jsonDecoder struct {
	loc      *location
	messages *messageChecker
	sequence changelog.Sequence
	xid      uint32 // of the open transaction
	queries  changelog.QueryMemory
	special  []string // see [changelog.Line], for the next line
}

// options returns those that package changelog requires.
func (*wal2jsonDecoder) options() []string {
	return []string{
		`"format-version" '2'`, `"include-lsn" 'true'`, `"include-xids" 'true'`, `"include-timestamp" 'true'`, `"include-types" 'true'`,
		`"include-pk" 'true'`, `"include-transaction" 'true'`, `"add-msg-prefixes" 'ddl'`,
	}
}

func (d *wal2jsonDecoder) inTransaction() bool {
	d.sequence.Next()
	return d.sequence.Open != nil
}

func (d *wal2jsonDecoder) notice(warning *pgproto3.NoticeResponse) (bufferedLine, bool, error) {
	if value, ok := changelog.SpecialValue(warning.Message); ok {
		d.special = append(d.special, value)
	}
	l := changelog.Omitted(warning.Message)
	needed := d.inTransaction() && l != nil
	return bufferedLine{line: l, open: d.sequence.Open, size: lineOverhead}, needed, nil
}

func (d *wal2jsonDecoder) decode(ctx context.Context, lsn uint64, data []byte) (bufferedLine, bool, error) {
	// A message is checked before it is parsed, because one that Weir did not write may not even be valid text.
	if bytes.HasPrefix(data, []byte(wal2jsonMessage)) {
		if !d.inTransaction() { // Weir's messages are transactional
			return bufferedLine{}, false, nil
		}
		proof, err := d.messages.check(ctx, d.xid, lsn)
		if err != nil || proof == nil {
			return bufferedLine{}, false, err
		}
		if proof.stop != nil {
			line := bufferedLine{line: &changelog.Line{}, message: &message{stop: proof.stop}, open: d.sequence.Open, size: lineOverhead}
			return line, true, nil //nolint:nilerr // it stops only the readers that have yet to pass the message
		}
	}
	if len(data) == len(wal2jsonMessage) {
		return bufferedLine{}, false, &dispatcher.StopError{
			Reason: ReasonRowTooLarge,
			Text: fmt.Sprintf("%s, after transaction %d: a row exceeds %d MiB as text",
				d.loc.describe(), d.sequence.LastTS, d.loc.maxRow>>20),
			NextStep: "remove the changefeed and create it again without that table",
		}
	}
	d.sequence.Next()
	l, err := changelog.Decode(data)
	if err != nil {
		return bufferedLine{}, false, d.malformed(err.Error())
	}
	if why := d.sequence.Accept(l); why != "" {
		return bufferedLine{}, false, d.malformed(why)
	}
	if l.Action == "B" {
		xid, err := strconv.ParseUint(string(l.XID), 10, 32)
		if err != nil {
			return bufferedLine{}, false, d.malformed("a transaction has no id")
		}
		d.xid = uint32(xid)
	}
	l.Special, d.special = d.special, nil
	d.queries.Complete(l)
	return bufferedLine{
		line: l, open: d.sequence.Open, begin: l.Action == "B", commit: l.Action == "C", size: uint64(len(data)) + lineOverhead,
	}, true, nil
}

func (d *wal2jsonDecoder) malformed(why string) error {
	return &dispatcher.StopError{
		Reason:   changelog.ReasonMalformed,
		Text:     fmt.Sprintf("%s, after transaction %d: invalid wal2json output: %s", d.loc.describe(), d.sequence.LastTS, why),
		NextStep: "use version 2.5 of the plug-in or a later one",
	}
}
