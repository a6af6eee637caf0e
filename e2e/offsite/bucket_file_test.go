//go:build !s3

package offsite

import (
	"testing"

	"github.com/troupe-mq/troupe/storage/objstore"
)

func newBucketURL(t *testing.T) string { return objstore.FileURL(t.TempDir()) }
