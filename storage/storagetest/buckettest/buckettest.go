// Package buckettest contains the conformance test for objstore.Bucket implementations.
package buckettest

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/objstore"
)

// Run verifies the Bucket contract. b must be empty.
func Run(t *testing.T, b objstore.Bucket) {
	must(t, objstore.Check(t.Context(), b, "check/1"))
	t.Run("Get", func(t *testing.T) { testGet(t, b) })
	t.Run("List", func(t *testing.T) { testList(t, b) })
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func testGet(t *testing.T, b objstore.Bucket) {
	const key = "get/object"
	ctx := t.Context()
	data := bytes.Repeat([]byte("0123456"), 1<<20)
	size := int64(len(data))
	must(t, b.Put(ctx, key, []byte("replaced")))
	must(t, b.Put(ctx, key, data))

	for _, r := range []struct{ offset, length, end int64 }{{0, -1, size}, {3, 5, 8}, {size - 2, -1, size}} {
		got, err := b.Get(ctx, key, r.offset, r.length)
		if err != nil || !bytes.Equal(got, data[r.offset:r.end]) {
			t.Errorf("Get(%d, %d) returned %d unexpected bytes, error %v", r.offset, r.length, len(got), err)
		}
	}
	if _, err := b.Get(ctx, key, size-2, 3); err == nil {
		t.Error("Get beyond the end of the object succeeded")
	}

	must(t, b.Delete(ctx, key))
	must(t, b.Delete(ctx, key))
	if _, err := b.Get(ctx, key, 0, -1); !errors.Is(err, objstore.ErrNotFound) || !strings.Contains(err.Error(), key) {
		t.Errorf("Get after Delete returned %v, want ErrNotFound with the key", err)
	}
}

func testList(t *testing.T, b objstore.Bucket) {
	ctx := t.Context()
	keys := []string{"list/a/1", "list/a/2", "list/b/c/3", "list/d"}
	for _, key := range append([]string{"listing/other"}, keys...) {
		must(t, b.Put(ctx, key, []byte(key)))
	}

	dirs, err := b.ListDirs(ctx, "list/")
	if want := []string{"list/a/", "list/b/"}; err != nil || !slices.Equal(dirs, want) {
		t.Errorf("ListDirs = %v, %v, want %v", dirs, err, want)
	}

	// Each pass deletes the objects that it visits and stops after three, so the next pass lists
	// the remainder.
	for _, want := range [][]string{keys[:3], keys[3:], nil} {
		var got []string
		must(t, b.List(ctx, "list/", func(o objstore.Object) bool {
			if o.Size != int64(len(o.Key)) {
				t.Errorf("size of %s = %d, want %d", o.Key, o.Size, len(o.Key))
			}
			must(t, b.Delete(ctx, o.Key))
			got = append(got, o.Key)
			return len(got) < 3
		}))
		if !slices.Equal(got, want) {
			t.Errorf("List = %v, want %v", got, want)
		}
	}

	must(t, b.Delete(ctx, "listing/other"))
}
