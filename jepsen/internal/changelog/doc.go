// Package changelog generates change logs in wal2json format 2 and computes the expected contents of their replicas. It
// shares no code with Weir's reader.
//
// nextlsn increases with each transaction. As with a real writer, a flush may end in the middle of a line. The file is
// append-only.
//
// This package is part of Weir's test harness and is not meant for users. It is importable for compatibility only.
package changelog
