package wal2json

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher"
	"github.com/weir-project/weir/fsm"
)

func TestTableIsMissingOnlyIfNoLineMentionsIt(t *testing.T) {
	var lines []string
	for n := 1; n <= indexStep; n++ {
		switch n {
		case 1:
			lines = append(lines, tx(n, ddl(n, "public.empty", "create table empty (id int primary key)")))
		case indexStep / 2:
			lines = append(lines, tx(n, insert(n, 1, "a")))
		default:
			lines = append(lines, tx(n, other(n)))
		}
	}
	s := spec(logFile(t, strings.Join(lines, "")))
	for _, s.Start = range []fsm.Position{{}, fsm.At(1 << 40)} {
		for _, s.Table.Name = range []string{"t", "empty", "typo"} {
			r := open(t, s)
			var err error
			for err == nil {
				_, err = r.Next(t.Context())
			}
			require.ErrorIs(t, err, io.EOF)
			require.Equal(t, s.Table.Name == "typo", r.(dispatcher.MissingTableReporter).TableMissing(), "%s from %s", s.Table, s.Start)
		}
	}
}
