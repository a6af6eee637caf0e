package objstore

import (
	"net/url"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

func TestDirectoryPutSyncsAncestorsOfRoot(t *testing.T) {
	syscallfault.CheckSyncsAncestors(t, func(dir string) error {
		b, err := openDirURL(t.Context(), &url.URL{Path: dir})
		if err != nil {
			return err
		}
		// The second call finds an existing root, and must repeat a failed sync.
		_ = b.Put(t.Context(), "first", nil)
		return b.Put(t.Context(), "second", nil)
	})
}
