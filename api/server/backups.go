package server

import (
	"bytes"
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm/logcodec"
	"github.com/weir-project/weir/internal/rpc/apierror"
)

// backupChunk keeps messages well below gRPC's default limit of 4 MiB.
const backupChunk = 256 << 10

// CreateBackup implements weir.v1. It encodes an immutable view, so a slow client does not delay the state machine.
func (s *Server) CreateBackup(req *weirv1.CreateBackupRequest, stream grpc.ServerStreamingServer[weirv1.CreateBackupResponse]) error {
	s.calls.Add(1)
	defer s.calls.Add(-1)
	linearizable := req.GetRead().GetConsistency() != weirv1.Consistency_CONSISTENCY_STALE
	if route := s.routeToLeader(); linearizable && s.mustRelay(stream.Context(), route) {
		return relayStream(s, weirv1.Backups_CreateBackup_FullMethodName, req, stream, route)
	}
	ctx, cancel := context.WithTimeout(stream.Context(), s.limits.Call)
	defer cancel()
	view, header, err := s.view(ctx, req)
	if err == nil && view.Meta().Generation == 0 {
		err = &apierror.Error{
			Kind:     apierror.NotReady,
			Text:     "this server has applied no entries yet",
			NextStep: "try again, or use another server",
		}
	}
	if err == nil {
		err = s.replica.ConfirmState(ctx, view.Meta().Index)
	}
	if err != nil {
		return s.toStatus(err, false).Err()
	}
	return logcodec.WriteSnapshot(&backupWriter{stream: stream, header: header}, view)
}

type backupWriter struct {
	stream grpc.ServerStreamingServer[weirv1.CreateBackupResponse]
	header *weirv1.ResponseHeader // nil once sent
}

func (w *backupWriter) Write(p []byte) (n int, err error) {
	for chunk := range slices.Chunk(p, backupChunk) {
		if err := w.stream.Send(&weirv1.CreateBackupResponse{Header: w.header, Data: bytes.Clone(chunk)}); err != nil {
			return n, err
		}
		w.header, n = nil, n+len(chunk)
	}
	return n, nil
}
