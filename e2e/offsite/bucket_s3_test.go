//go:build s3

package offsite

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/s3test"
)

func newBucketURL(t *testing.T) string { return s3test.NewBucketURL(t) }
