package objstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReadOnlyBucketIsNeverModified(t *testing.T) {
	dir := t.TempDir()
	stale, old := filepath.Join(dir, uploadDir, "stale"), time.Now().Add(-2*staleUploadAge)
	if err := errors.Join(os.Mkdir(filepath.Dir(stale), 0o700), os.WriteFile(stale, nil, 0o600),
		os.Chtimes(stale, old, old), os.WriteFile(filepath.Join(dir, "a"), []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
	b, err := OpenReadOnly(t.Context(), FileURL(dir))
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{b.Put(t.Context(), "a", nil), b.Delete(t.Context(), "a")} {
		if !errors.Is(err, ErrReadOnly) {
			t.Errorf("got error %v, want ErrReadOnly", err)
		}
	}
	if got, err := b.Get(t.Context(), "a", 0, -1); string(got) != "x" {
		t.Errorf("got object %q (%v), want x", got, err)
	}
	if _, err := os.Stat(stale); err != nil {
		t.Errorf("the incomplete upload of another cluster was removed: %v", err)
	}
}
