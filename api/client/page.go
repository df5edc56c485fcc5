package client

import (
	"context"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// paginate yields the rows of a list call, page by page. Iteration stops after yielding an error.
func paginate[Request proto.Message, Page interface{ GetNextPageToken() string }, Row any](
	ctx context.Context, list func(context.Context, Request, ...grpc.CallOption) (Page, error), first Request, rows func(Page) []*Row,
) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		for req := proto.CloneOf(first); ; {
			page, err := list(ctx, req)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, row := range rows(page) {
				if !yield(row, nil) {
					return
				}
			}
			if page.GetNextPageToken() == "" {
				return
			}
			m := req.ProtoReflect()
			m.Set(m.Descriptor().Fields().ByName("page_token"), protoreflect.ValueOfString(page.GetNextPageToken()))
		}
	}
}

func collect[Row any](rows iter.Seq2[Row, error]) (all []Row, _ error) {
	for row, err := range rows {
		if err != nil {
			return nil, err
		}
		all = append(all, row)
	}
	return all, nil
}
