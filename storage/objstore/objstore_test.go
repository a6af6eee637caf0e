package objstore_test

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/buckettest"
)

func TestMemoryBucket(t *testing.T) { buckettest.Run(t, objstore.NewMemory()) }

func TestFileBucket(t *testing.T) {
	b, err := objstore.Open(t.Context(), objstore.FileURL(filepath.Join(t.TempDir(), "new bucket")))
	if err != nil {
		t.Fatal(err)
	}
	buckettest.Run(t, b)
	if dirs, err := b.ListDirs(t.Context(), ""); len(dirs) > 0 || err != nil {
		t.Errorf("ListDirs of the emptied bucket = %v, %v", dirs, err)
	}
	for _, key := range []string{"../escape", "/absolute", "a/../../b", "", "."} {
		if b.Put(t.Context(), key, nil) == nil || b.Delete(t.Context(), key) == nil {
			t.Errorf("key %q was accepted", key)
		}
	}
}

func init() {
	objstore.Register("echo", func(_ context.Context, u *url.URL) (objstore.Bucket, error) {
		return nil, fmt.Errorf("open bucket %v: unknown parameter", u)
	})
}

func TestOpenRejectsInvalidURL(t *testing.T) {
	for url, want := range map[string]string{
		"echo://b?key=secret":      "unknown parameter",
		"/var/bucket":              "unsupported",
		"s3://b?key=secret":        "./task build",
		"gs://b":                   "./task build",
		"azblob://b":               "./task build",
		"file://relative/path":     "absolute path",
		"s3://user:secret@bucket":  "credential chain",
		"s3://user:secret@bucket%": "invalid",
	} {
		_, err := objstore.Open(t.Context(), url)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("Open(%q) = %v, want %q and no secret", url, err, want)
		}
	}
}
