package wal2json

import (
	"fmt"
	"hash/crc32"

	"github.com/weir-project/weir/dispatcher/internal/changelog"
)

// resendFilter drops the lines that the server sends again after pg_recvlogical has reconnected. The server restarts at its
// slot's confirmed position, so the file then has transactions that it had before. Dropping every transaction whose
// position is not new would be simpler, but would silently lose data if someone had concatenated two logs in the wrong
// order.
//
// A real resend always continues through the newest transaction in the file, which the disconnect may have cut short. The
// filter therefore drops old transactions only if an exact copy of that newest one follows, and otherwise fails. It needs
// to remember just one checksum, so it also works for a reader that seek has started inside a resend.
type resendFilter struct {
	newest, resent fingerprint
	active         bool // inside a resend
}

// fingerprint identifies the lines of a transaction that have been read so far.
type fingerprint struct {
	ts    uint64
	lines int
	crc   uint32
}

func (f *fingerprint) add(text []byte) {
	f.lines++
	f.crc = crc32.Update(f.crc, crc32.IEEETable, text)
}

// skip reports whether a line is part of a resend.
func (r *resendFilter) skip(l *changelog.Line, text []byte) (bool, error) {
	if l.Action == "M" && !l.InTransaction() {
		return r.active, nil
	}
	if l.Action == "B" {
		switch ts, _ := changelog.ParseLSN(l.NextLSN); { // changelog.Sequence reports an invalid LSN
		case ts != 0 && ts <= r.newest.ts:
			r.active, r.resent = true, fingerprint{ts: ts}
		case r.active:
			return false, r.notAResend()
		default:
			r.newest = fingerprint{ts: ts}
		}
	}
	if !r.active {
		r.newest.add(text)
		return false, nil
	}
	r.resent.add(text)
	if r.resent.ts == r.newest.ts && r.resent.lines == r.newest.lines {
		if r.resent.crc != r.newest.crc {
			return false, r.notAResend()
		}
		r.active = false
	}
	return true, nil
}

func (r *resendFilter) notAResend() error {
	return fmt.Errorf("the position of transaction %d is not above that of an earlier one (%d), "+
		"and no identical copy of the earlier one follows as it would after a reconnect", r.resent.ts, r.newest.ts)
}
