//go:build !s3

package backup

import (
	"testing"

	"github.com/troupe-mq/troupe/storage/objstore"
)

func newBucket(t *testing.T) string { return objstore.FileURL(t.TempDir()) }
