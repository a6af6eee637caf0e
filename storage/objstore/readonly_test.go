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
	stale := filepath.Join(dir, uploadDir, "stale")
	old := time.Now().Add(-2 * staleUploadAge)
	err := errors.Join(
		os.Mkdir(filepath.Dir(stale), 0o700),
		os.WriteFile(stale, nil, 0o600),
		os.Chtimes(stale, old, old),
		os.WriteFile(filepath.Join(dir, "a"), []byte("x"), 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}

	b, err := OpenReadOnly(t.Context(), FileURL(dir))
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Put(t.Context(), "a", nil); !errors.Is(err, ErrReadOnly) {
		t.Errorf("Put returned %v, want ErrReadOnly", err)
	}
	if err := b.Delete(t.Context(), "a"); !errors.Is(err, ErrReadOnly) {
		t.Errorf("Delete returned %v, want ErrReadOnly", err)
	}

	if got, err := b.Get(t.Context(), "a", 0, -1); string(got) != "x" {
		t.Errorf("got object %q (%v), want x", got, err)
	}
	if _, err := os.Stat(stale); err != nil {
		t.Errorf("the incomplete upload of another cluster was removed: %v", err)
	}
}
