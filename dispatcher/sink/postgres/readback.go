package postgres

import (
	"github.com/weir-project/weir/dispatcher/internal/libpq"
	"github.com/weir-project/weir/dispatcher/internal/verify"
)

// Text implements [replica.TextSession].
func (s *session) Text() verify.Conn { return libpq.TextConn{Conn: s.Conn.Conn().PgConn()} }
