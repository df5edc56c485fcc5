package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/gomodule/redigo/redis"
)

const (
	// totalBuckets is the number of source streams. It must never change.
	totalBuckets   = 64
	pollInterval   = 200 * time.Millisecond
	requestTimeout = 10 * time.Second
	// noOffset precedes every id of a stream.
	noOffset = "0-0"
)

// lake has the two stores. Valkey holds the events and the list of staged files, and S3 holds the files and the table.
type lake struct {
	valkey *redis.Pool
	s3     objectStore
}

// entry is an element of a stream.
type entry struct {
	ID     string            `json:"id"`
	Fields map[string]string `json:"fields"`
}

func openLake(getenv func(string) string) (*lake, error) {
	for _, name := range []string{"VALKEY_URL", "S3_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		if getenv(name) == "" {
			return nil, fmt.Errorf("set %s; examples/lake/README.md lists the settings", name)
		}
	}
	dial := func(ctx context.Context) (redis.Conn, error) {
		return redis.DialURLContext(ctx, getenv("VALKEY_URL"), redis.DialReadTimeout(requestTimeout), redis.DialWriteTimeout(requestTimeout))
	}
	return &lake{
		valkey: &redis.Pool{MaxIdle: totalBuckets, DialContext: dial},
		s3: objectStore{
			url: strings.TrimSuffix(getenv("S3_URL"), "/"), region: cmp.Or(getenv("AWS_REGION"), "us-east-1"),
			credentials: aws.Credentials{
				AccessKeyID: getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: getenv("AWS_SECRET_ACCESS_KEY"),
				SessionToken: getenv("AWS_SESSION_TOKEN"),
			},
		},
	}, nil
}

func key(kind string, bucket int) string { return fmt.Sprintf("%s:{%d}", kind, bucket) }

// do sends one command to Valkey.
func (l *lake) do(ctx context.Context, command string, args ...any) (any, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	conn, err := l.valkey.GetContext(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to Valkey: %w", err)
	}
	defer func() { _ = conn.Close() }()
	return redis.DoContext(conn, ctx, command, args...)
}

// entries runs XRANGE.
func (l *lake) entries(ctx context.Context, args ...any) ([]entry, error) {
	replies, err := redis.Values(l.do(ctx, "XRANGE", args...))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", args[0], err)
	}
	entries := make([]entry, len(replies))
	for i, reply := range replies {
		var fields []any
		parts, err := redis.Values(reply, nil)
		if err == nil {
			_, err = redis.Scan(parts, &entries[i].ID, &fields)
		}
		if entries[i].Fields, err = redis.StringMap(fields, err); err != nil {
			return nil, fmt.Errorf("read %s: %w", args[0], err)
		}
	}
	return entries, nil
}
