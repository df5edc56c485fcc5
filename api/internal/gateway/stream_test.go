package gateway_test

import (
	"bufio"
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weir-project/weir/api/weirv1"
)

func idleStream(stream backupStream) error {
	if err := stream.Send(&weirv1.CreateBackupResponse{}); err != nil {
		return err
	}
	<-stream.Context().Done()
	return stream.Context().Err()
}

func TestStreamIsFlushedAndOutlivesEveryTimeout(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.stream = func(stream backupStream) error {
			for _, data := range []string{"a", "b"} {
				if err := stream.Send(&weirv1.CreateBackupResponse{Data: []byte(data)}); err != nil {
					return err
				}
				time.Sleep(time.Hour)
			}
			return status.Error(codes.Aborted, "the end")
		}
		start := time.Now()
		resp := f.do(request(streamPath, nil))
		require.Equal(t, "application/x-ndjson", resp.Header.Get("Content-Type"))
		lines := bufio.NewScanner(resp.Body)
		for i, want := range []string{
			`{"result": {"data": "YQ=="}}`, `{"result": {"data": "Yg=="}}`, `{"error": {"code": 10, "message": "the end", "details": []}}`,
		} {
			require.True(t, lines.Scan())
			require.JSONEq(t, want, lines.Text())
			require.Equal(t, time.Duration(i)*time.Hour, time.Since(start))
		}
		require.False(t, lines.Scan())
		require.NoError(t, lines.Err())
	})
}

func TestStreamEndsWhenTheClientStopsReading(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		ended := make(chan int, 1)
		f.stream = func(stream backupStream) error {
			for sent := 0; ; sent++ {
				if err := stream.Send(&weirv1.CreateBackupResponse{Data: make([]byte, 1<<10)}); err != nil {
					ended <- sent
					return err
				}
			}
		}
		start := time.Now()
		f.do(request(streamPath, nil))
		require.Less(t, <-ended, 20, "messages were buffered")
		require.Equal(t, 30*time.Second, time.Since(start))
	})
}

func TestShutdownFinishesCallsAndEndsStreams(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		streamEnded := false
		f.stream = func(stream backupStream) error {
			defer func() {
				time.Sleep(time.Second)
				streamEnded = true
			}()
			return idleStream(stream)
		}
		f.unary = func(ctx context.Context, _ *weirv1.AdmitBatchRequest) error {
			go f.stop()
			time.Sleep(grace / 2)
			return ctx.Err()
		}
		f.do(request(streamPath, nil))
		synctest.Wait()
		start := time.Now()
		require.Equal(t, http.StatusOK, f.post("{}").StatusCode)
		f.stop()
		require.True(t, streamEnded)
		require.Equal(t, grace+time.Second, time.Since(start))
	})
}
