package objstore

import (
	"context"
	"errors"
)

// ErrReadOnly is wrapped by the error for a write to a bucket from OpenReadOnly.
var ErrReadOnly = errors.New("the bucket is read-only")

// OpenReadOnly is like Open, but never modifies the bucket, even if the credentials allow it.
func OpenReadOnly(ctx context.Context, rawURL string) (Bucket, error) {
	b, err := Open(context.WithValue(ctx, readOnlyKey{}, true), rawURL)
	if err != nil {
		return nil, err
	}
	return readOnlyBucket{Bucket: b}, nil
}

// readOnlyKey marks the context of an Opener that must not clean up the bucket.
type readOnlyKey struct{}

type readOnlyBucket struct{ Bucket }

func (readOnlyBucket) Put(_ context.Context, key string, _ []byte) error {
	return WrapError("write", key, ErrReadOnly)
}

func (readOnlyBucket) Delete(_ context.Context, key string) error {
	return WrapError("delete", key, ErrReadOnly)
}
