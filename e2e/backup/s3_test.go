//go:build s3

package backup

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/s3test"
)

func newBucket(t *testing.T) string { return s3test.Start(t).URL() }
