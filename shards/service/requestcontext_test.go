package service

import (
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestRequestContextEndsWheneverItIsFirstUsed(t *testing.T) {
	type key struct{}
	for ending, cause := range map[string]error{"parent": io.EOF, "shard": context.Canceled, "request": context.Canceled} {
		for _, derivedBefore := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				parent, endParent := context.WithCancelCause(context.WithValue(t.Context(), key{}, "value"))
				shard, endShard := context.WithCancel(t.Context())
				request := &requestContext{parent: parent, shard: shard}
				require.NoError(t, request.Err())
				contexts := []context.Context{request}
				if derivedBefore {
					derived, cancel := context.WithCancel(request)
					defer cancel()
					contexts = append(contexts, derived)
				}
				require.Equal(t, "value", request.Value(key{}))
				map[string]func(){"parent": func() { endParent(io.EOF) }, "shard": endShard, "request": request.finish}[ending]()
				synctest.Wait()
				for _, ctx := range contexts {
					require.Equal(t, context.Canceled, ctx.Err(), ending)
					require.Equal(t, cause, context.Cause(ctx), ending)
					<-ctx.Done()
				}
			})
		}
	}
}
