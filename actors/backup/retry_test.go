package backup

import (
	"context"
	"io"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// truncatingBucket has two objects. Its first listing fails between them.
type truncatingBucket struct {
	objstore.Bucket
	listings int
}

func (b *truncatingBucket) List(_ context.Context, _ string, visit func(objstore.Object) bool) error {
	visit(objstore.Object{Key: "a"})
	if b.listings++; b.listings == 1 {
		return io.ErrUnexpectedEOF
	}
	visit(objstore.Object{Key: "b"})
	return nil
}

func TestTruncatedListingResumes(t *testing.T) {
	var keys []string
	b := retryingBucket{new(truncatingBucket), actors.Goroutines{}}
	err := b.List(t.Context(), "", func(o objstore.Object) bool {
		keys = append(keys, o.Key)
		return true
	})
	if want := []string{"a", "b"}; err != nil || !slices.Equal(keys, want) {
		t.Errorf("got keys %v and error %v, want %v", keys, err, want)
	}
}
