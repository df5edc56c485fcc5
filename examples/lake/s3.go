package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// objectStore reads and writes JSON in one bucket of S3. It sends requests only to url, and never looks for credentials or a region.
type objectStore struct {
	url, region string
	credentials aws.Credentials
}

// get returns the object's ETag. The error for a missing object matches [fs.ErrNotExist].
func (s objectStore) get(ctx context.Context, path string, value any) (etag string, err error) {
	body, etag, err := s.request(ctx, http.MethodGet, path, nil, nil)
	if err != nil {
		return "", err
	}
	if err := json.Unmarshal(body, value); err != nil {
		return "", fmt.Errorf("parse %s: %w", path, err)
	}
	return etag, nil
}

// put writes an object. The condition is nil, or has If-Match or If-None-Match.
func (s objectStore) put(ctx context.Context, path string, value any, condition http.Header) error {
	body, err := json.Marshal(value)
	if err == nil {
		_, _, err = s.request(ctx, http.MethodPut, path, body, condition)
	}
	return err
}

func (s objectStore) request(ctx context.Context, method, path string, body []byte, header http.Header) ([]byte, string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, s.url+"/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	sum := sha256.Sum256(body)
	hash := hex.EncodeToString(sum[:])
	maps.Copy(request.Header, header)
	request.Header.Set("X-Amz-Content-Sha256", hash)
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }) // as S3 requires
	if err := signer.SignHTTP(ctx, s.credentials, request, hash, "s3", s.region, time.Now()); err != nil {
		return nil, "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err = io.ReadAll(response.Body)
	switch {
	case err != nil:
		return nil, "", fmt.Errorf("%s %s: %w", method, path, err)
	case response.StatusCode == http.StatusNotFound:
		return nil, "", fmt.Errorf("%s %s: %w: %.300q", method, path, fs.ErrNotExist, body)
	case response.StatusCode != http.StatusOK:
		return nil, "", fmt.Errorf("%s %s: %s: %.300q", method, path, response.Status, body)
	}
	return body, response.Header.Get("ETag"), nil
}
